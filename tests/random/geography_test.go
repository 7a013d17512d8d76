package random

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/vnodes/kv"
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

// putLargeValues writes large values, mostly through a fault, so that the load's requests pass them on the bypasses.
func (r *run) putLargeValues() {
	const values = 6
	version := fmt.Sprint(r.c.World().Elapsed())
	value := fmt.Appendf(nil, "%-*s", 70e3+r.rand.IntN(200e3), version)
	key := func(i int) []byte { return fmt.Append(nil, "large ", i, " at ", version) }
	each := func(do func(ctx context.Context, i int) error) error { return parallel.For(r.ctx(), values, 2, do) }
	r.underFaults("put large values", func(at *node.Node) error {
		return each(func(ctx context.Context, i int) error {
			return at.KV().Put(ctx, probeBucket, key(i), value, kv.Options{})
		})
	})
	r.converge()
	at := r.running()
	r.c.Must(each(func(ctx context.Context, i int) error {
		got, err := at.KV().Get(ctx, probeBucket, key(i), kv.Options{})
		if err != nil || !bytes.Equal(got.Value, value) {
			return fmt.Errorf("%s reads %d bytes of %s, want %d: %w", at.Name(), len(got.Value), key(i), len(value), err)
		}
		_, err = at.KV().Delete(ctx, probeBucket, key(i), kv.Options{}) // or every later transfer and backup would carry them
		return err
	}))
}

// hasTimeToWait selects the calls whose limit outlasts a pause or a queue for locks. That of a Redis update does not grow
// with distance, since its client would send it again.
func (r *run) hasTimeToWait(c *workload.Call) bool {
	const redisLimit = 2500 * time.Millisecond
	return workload.NotRedis(c) || r.trips(roundtrip.Ballot) < redisLimit
}
