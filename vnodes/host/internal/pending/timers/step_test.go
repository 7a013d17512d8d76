package timers

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type countingRunner struct{ runs int }

func (r *countingRunner) Run(*calls.Call) (failed, fatal error) { r.runs++; return nil, nil }
func (r *countingRunner) Full() bool                            { return false }
func (r *countingRunner) Yields(time.Duration) bool             { return false }

func TestTimersOfOneInstantAreReadOnce(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) { // in real time, a busy machine would end steps early
		const timers = 50 * calls.PerStep
		h := hiddentest.New()
		store := calls.Store{Tx: h.Tx(), Partitions: 8}
		for i := range timers {
			must(t, Set(store, hidden.Owner{Key: fmt.Append(nil, i)}, "", h.Clock, nil))
		}
		h.Scanned = 0
		var s Step
		r := new(countingRunner)
		cursors := calls.Cursors{hidden.Queue: 1}
		for len(cursors) > 0 {
			must(t, s.RunDue(store, r, cursors, func(c *calls.Call) error { return store.Run(r, c) }))
		}
		if r.runs != timers || h.Scanned > timers*11/10 {
			t.Errorf("%d of %d timers have run, after reading %d records", r.runs, timers, h.Scanned)
		}
	})
}

// A step does not read the chores of a deleted range, however many lie before the next call that is due.
func TestStepSkipsCancelledCalls(t *testing.T) {
	h := hiddentest.New()
	m := maps.Map{Tx: h.Tx(), Records: h, Clock: h, Owner: hidden.Owner{Key: []byte("k")}, Name: "m"}
	for i := range 10 * calls.PerStep {
		must(t, m.Put(fmt.Append(nil, i), nil, h.Clock.Add(time.Hour+time.Duration(i)*time.Second)))
		must(t, m.Put(fmt.Append(nil, i), nil, time.Time{}))
	}
	var s Step
	cursors := calls.Cursors{hidden.Queue: 1}
	steps := 0
	for ; len(cursors) > 0; steps++ {
		h.Scanned = 0
		must(t, s.RunDue(calls.Store{Tx: m.Tx}, new(countingRunner), cursors, nil))
		if h.Scanned > 2*calls.PerStep {
			t.Fatalf("step %d has read %d records", steps, h.Scanned)
		}
		h.Clock = time.UnixMicro(int64(cursors[hidden.Queue]))
	}
	if steps > 11 {
		t.Errorf("%d steps until the queue is known to be empty", steps)
	}
}

// A scan that has stopped at its limit goes on from there, also among the tombstones of one instant.
func TestTimerBehindCancelledOnesRuns(t *testing.T) {
	for _, cancelled := range []int{maxCancelled - 1, maxCancelled, 3*maxCancelled + 1} {
		h := hiddentest.New()
		store := calls.Store{Tx: h.Tx(), Partitions: 8}
		due := h.Clock.Add(time.Hour)
		for range cancelled + 1 { // each replaces the one before
			must(t, Set(store, hidden.Owner{Key: []byte("k")}, "t", due, nil))
		}
		var s Step
		r := new(countingRunner)
		cursors := calls.Cursors{hidden.Queue: 1}
		run := func(c *calls.Call) error { return store.Run(r, c) }
		must(t, s.RunDue(store, r, cursors, run))
		if r.runs != 0 || cursors[hidden.Queue] != hidden.Time(due) {
			t.Errorf("%d cancelled, before the time: %d runs, cursor %d", cancelled, r.runs, cursors[hidden.Queue])
		}
		h.Clock = due
		must(t, s.RunDue(store, r, cursors, run))
		if r.runs != 1 || len(cursors) != 0 {
			t.Errorf("%d cancelled, at the time: %d runs, cursor %d", cancelled, r.runs, cursors[hidden.Queue])
		}
	}
}
