package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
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

// lateDatabase cannot clear the outbox until it is up.
type lateDatabase struct {
	fakeTasks
	up, cleared atomic.Bool
}

func (db *lateDatabase) ClearOutbox(context.Context, typed.Run, none) (none, error) {
	if !db.up.Load() {
		return none{}, errors.New("the database is down")
	}
	db.cleared.Store(true)
	return none{}, nil
}

func TestCancelledRunLeavesNoRowInTheOutbox(t *testing.T) {
	db := new(lateDatabase)
	cfg := ringcore.Config{Services: services(db), Partitions: 8, WithoutKV: true}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		must(t, fulfil.Start(t.Context(), c.Node(0), "order-1", Order{Item: "lamp"}))
		for range 2 {
			must(t, fulfil.Cancel(t.Context(), c.Node(0), "order-1"))
			time.Sleep(5 * time.Second)
		}
		db.up.Store(true)
		if _, err := fulfil.Result(t.Context(), c.Node(0), "order-1"); !errors.Is(err, workflow.ErrCanceled) {
			t.Errorf("the run has ended with %v", err)
		}
		if !db.cleared.Load() {
			t.Error("the run has ended and left its row, which starts it again after Keep")
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
