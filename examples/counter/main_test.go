package main

import (
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
)

func TestCountSurvivesAPowerFailure(t *testing.T) {
	cfg := ringcore.Config{Services: services, Partitions: 8, WithoutKV: true}
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		if _, err := add.Do(t.Context(), c.Node(0), "apples", 5); err != nil {
			t.Fatal(err)
		}
		c.Kill(c.Leader("counter", "apples"))
		if got, err := add.Do(t.Context(), c.Node(0), "apples", 2); got != 7 {
			t.Fatalf("the count is %d, want 7: %v", got, err)
		}
	})
}
