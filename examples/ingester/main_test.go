package main

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var config = ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true, Partitions: 8}

// ingestThrough adds a sample to 16 series before each change, and wants all of them back after it.
func ingestThrough(t *testing.T, c *ringcoretest.Cluster, changes ...func()) {
	for round, change := range changes {
		var calls []typed.Keyed[sample]
		for i := range 16 {
			calls = append(calls, typed.Keyed[sample]{Key: fmt.Sprint("cpu", i), Args: sample{At: int64(round), Value: float64(i)}})
		}
		add.DoAll(t.Context(), c.Node(0), calls, func(i int, _ none, err error) {
			if err != nil {
				t.Fatalf("add to %s: %v", calls[i].Key, err)
			}
		})
		change()
		c.Settle()
		for _, call := range calls {
			got, err := read.Do(t.Context(), c.Node(0), call.Key, none{})
			if err != nil || len(got) != round+1 || got[round] != call.Args {
				t.Fatalf("after change %d, %s has %v: %v", round, call.Key, got, err)
			}
		}
	}
}

func TestNoSampleIsLost(t *testing.T) {
	ringcoretest.Simulate(t, 3, config, func(t *testing.T, c *ringcoretest.Cluster) {
		ingestThrough(t, c,
			func() { c.Join() },
			func() { c.Leave(c.Node(0)) },
			func() { c.Resize(16) },
			func() { c.Restart(c.Node(0)) },
			func() { c.Kill(c.Node(0)) },
		)
		if warnings := c.Warnings(); len(warnings) > 0 {
			t.Error(warnings)
		}
	})
}

func TestOnRealNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs in real time")
	}
	c := ringcoretest.Start(t, 3, config)
	ingestThrough(t, c, func() { c.Restart(c.Node(0)) }, func() { c.Leave(c.Node(0)) })
}
