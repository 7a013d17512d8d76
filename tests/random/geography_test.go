package random

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/workload"
)

// drawGeography gives the seeds each kind of geography in turn. The order shifts now and then, since other choices go
// by the seed's remainder too.
func drawGeography(seed uint64) sim.Geography {
	random := rand.New(rand.NewPCG(seed, 2))
	trip := testcluster.Pick(random, []time.Duration{30, 70, 150, 300}) * time.Millisecond
	bandwidth := testcluster.Pick(random, []int64{0, 100 * sim.Mbit})
	kinds := []sim.Geography{sim.ThreeRegions(trip).Limited(bandwidth), sim.OneRoom, sim.ThreeZones, sim.TwoNearOneFar(trip).Limited(bandwidth)}
	return kinds[(seed+seed/32)%uint64(len(kinds))]
}

// trips is the time of n round trips between the farthest nodes.
func (r *run) trips(n int) time.Duration { return time.Duration(n) * r.c.RoundTrip() }

// promised is what a time of the guarantees becomes at this distance.
func (r *run) promised(d time.Duration) time.Duration { return d + r.trips(30) }

// zonesFor returns the zones that an operator may give n. No zone spans regions.
func (r *run) zonesFor(n *node.Node) []string {
	if r.trips(1) <= sim.ThreeZones.Far {
		return []string{"a", "b", "c"}
	}
	own := testcluster.ZoneOf(r.c.Machine(n).Place())
	return []string{own, own + "2"}
}

// setLeaderZones names some of the members' zones, or none. They stay for the later episodes.
func (r *run) setLeaderZones() {
	zones := []string{}
	for _, m := range r.running().Parts().Meta.State().Members {
		if !m.Gone() && !slices.Contains(zones, m.Zone) && r.rand.IntN(2) == 0 {
			zones = append(zones, m.Zone)
		}
	}
	r.underFaults(fmt.Sprint("set the leader zones ", zones), func(at *node.Node) error {
		_, err := at.Admin().Change(r.ctx(), admin.ChangeRequest{Kind: "set", LeaderZones: &zones, Commit: true})
		return err
	})
}

// hasTimeToWait selects the calls whose limit outlasts a pause or a queue for locks. That of a Redis update does not grow
// with distance, since its client would send it again.
func (r *run) hasTimeToWait(c *workload.Call) bool {
	const redisLimit = 2500 * time.Millisecond
	return workload.NotRedis(c) || r.trips(roundtrip.Ballot) < redisLimit
}
