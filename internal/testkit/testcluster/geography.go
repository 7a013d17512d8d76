package testcluster

import (
	"time"

	"github.com/ringcore/ringcore/internal/testkit/sim"
)

// In is the option for a simulated cluster that has a geography from its start; see SetGeography.
func In(g sim.Geography) Option { return func(s *Spec) { s.geography = g } }

// SetGeography puts distance between the nodes, also those of other sites. The nodes of each site take the places in
// turn, so n3 is the far one; clients are with n1. Nodes need up to 5 s to measure a longer round trip.
func (c *Cluster) SetGeography(g sim.Geography) {
	c.t.Helper()
	c.Logf("geography: %v", g)
	c.World().SetGeography(g)
}

// Zoned is the option for a simulated node whose zone is that of its place.
func Zoned(s *Spec) { s.zoned = true }

// ZoneOf returns the zone of a place: a, b or c.
func ZoneOf(place int) string { return string(rune('a' + place)) }

// RoundTrip is that between the farthest places; 0 in real time.
func (c *Cluster) RoundTrip() time.Duration {
	if c.world == nil {
		return 0
	}
	return c.world.Geography().Far
}

// Patience is how long the cluster waits for partitions to move. Each takes dozens of round trips for each service.
func (c *Cluster) Patience() time.Duration {
	return patience + (1000 * c.RoundTrip()).Truncate(10*time.Second)
}
