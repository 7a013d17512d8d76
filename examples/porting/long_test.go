package main

import (
	"context"
	"errors"
	"io/fs"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// counting is a system that returns how many copies it has made.
func counting(copies *atomic.Int64) copier {
	return func(context.Context, typed.Run, string) (int, error) { return int(copies.Add(1)), nil }
}

func TestEachRequestRefreshesOnce(t *testing.T) {
	var copies atomic.Int64
	simulate(t, counting(&copies), func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		c.Settle()
		ctx := t.Context()
		want := map[string]int{"first": 1, "second": 2}
		for _, requestID := range []string{"first", "first", "second"} {
			_, err := refresh.Command().Once(requestID).Do(ctx, on, "acme", "orders")
			must(t, err)
			rows, err := refresh.Result(ctx, on, "acme")
			wantRows(t, rows, err, want[requestID])
		}
	})
}

func TestPollRestartsAndGoesOn(t *testing.T) {
	const restartAt = 250 // rounds of two steps, since ShouldRestart turns true at 500 steps
	var copies atomic.Int64
	simulate(t, counting(&copies), func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		must(t, poll.Start(t.Context(), on, "acme", "orders"))
		c.Skip((restartAt + 10) * time.Minute)
		status, err := poll.Status().Do(t.Context(), on, "acme", none{})
		must(t, err)
		if copies.Load() <= restartAt || len(status.Steps) > 50 {
			t.Errorf("after %d copies, the journal has %d steps", copies.Load(), len(status.Steps))
		}
	})
}

func TestSilentTryIsReplaced(t *testing.T) {
	hangsOnce := func(ctx context.Context, run typed.Run, table string) (int, error) {
		if run.Attempt == 1 && table == "users" {
			<-ctx.Done()
			return 0, ctx.Err()
		}
		return nameLength(ctx, run, table)
	}
	simulate(t, hangsOnce, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
		defer cancel()
		must(t, backUp.Start(ctx, on, "nightly", []string{"orders", "users"}))
		_, err := backUp.Result(ctx, on, "nightly")
		must(t, err)
	})
}

func TestMissingTableIsARefusal(t *testing.T) {
	missing := func(context.Context, typed.Run, string) (int, error) { return 0, fs.ErrNotExist }
	simulate(t, missing, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		must(t, copyTable.Start(t.Context(), on, "copy-18", "ghosts"))
		if _, err := copyTable.Result(t.Context(), on, "copy-18"); !errors.Is(err, errNoTable) {
			t.Errorf("the run ends with %v", err)
		}
	})
}
