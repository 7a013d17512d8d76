package main

import (
	"context"
	"sync"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// fakeTasks replaces the database, which a simulated cluster cannot wait for.
type fakeTasks struct{ shipments sync.Map }

func (*fakeTasks) ClearOutbox(context.Context, typed.Run, none) (none, error) { return none{}, nil }

func (f *fakeTasks) Ship(_ context.Context, run typed.Run, order Order) (none, error) {
	f.shipments.Store(run.ID, order)
	return none{}, nil
}

func TestOrderShipsOnceWhereverANodeDies(t *testing.T) {
	fake := new(fakeTasks)
	cfg := ringcore.Config{Services: services(fake), Partitions: 8, WithoutKV: true}
	ringcoretest.CrashAtEachStep(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		fake.shipments.Clear()
		on := typed.Client(c.Client(client.Config{}))
		must(t, fulfil.Start(t.Context(), on, "order-1", Order{Item: "lamp"}))
		must(t, approve.Send(t.Context(), on, "order-1", "ann"))
		_, err := fulfil.Result(t.Context(), on, "order-1")
		must(t, err)
		shipments := 0
		for range fake.shipments.Range {
			shipments++
		}
		if shipments != 1 {
			t.Errorf("%d shipments", shipments)
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
