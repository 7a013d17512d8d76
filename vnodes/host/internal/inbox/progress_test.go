package inbox

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestWatchdogFindsABusyWorkerOnce(t *testing.T) {
	b, warnings := newInbox(nil), 0
	b.Offer(ownWork)
	var w Watchdog[int]
	for waited := WatchTick; waited < 2*StuckAfter; waited += WatchTick {
		w.Tick(b, StuckAfter, func() { warnings++ })
		if b.Progress.Busy() != (waited >= StuckAfter) {
			t.Fatalf("busy after %v: %v", waited, b.Progress.Busy())
		}
	}
	b.Progress.Note()
	w.Tick(b, StuckAfter, func() { warnings++ })
	if warnings != 1 || b.Progress.Busy() {
		t.Errorf("%d warnings; busy after a turn: %v", warnings, b.Progress.Busy())
	}
	w.Tick(b, WatchTick, b.Progress.Note)
	if b.Progress.Busy() {
		t.Error("it is busy although it has moved on during the tick")
	}
}

func TestWatchdogDismissesAnIdleGoroutine(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		started := 0
		b := newInbox(func() { started++ })
		var w Watchdog[int]
		for range dismissAfter / WatchTick {
			w.Tick(b, StuckAfter, nil)
		}
		closed := b.Run(nil)
		b.Offer(ownWork)
		b.Offer(ownWork)
		if closed || started != 1 {
			t.Errorf("closed: %v; two messages have started %d goroutines", closed, started)
		}
	})
}

func TestWorkThatWouldBeRepeatedIsNotStuck(t *testing.T) {
	var p Progress
	check := func(when string, busy, stuck bool) {
		t.Helper()
		if p.Busy() != busy || p.Stuck() != stuck {
			t.Errorf("%s: busy %v, stuck %v", when, p.Busy(), p.Stuck())
		}
	}
	p.BeginOwn()
	p.markBusy(0)
	check("in own work", true, false)
	p.EndOwn()
	check("after it", false, false)
	p.markBusy(1)
	check("in a request", true, true)
	p.NoteSlowCommand(time.Now().Add(time.Hour))
	check("in a slow command", true, false)
}
