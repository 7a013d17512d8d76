package slot

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestWatchdogFindsABusyWorkerOnce(t *testing.T) {
	b, warnings := newInbox(nil), 0
	b.offer(ownWork)
	var w watchdog
	for waited := watchTick; waited < 2*stuckAfter; waited += watchTick {
		w.tick(b, stuckAfter, func() { warnings++ })
		if b.progress.busy() != (waited >= stuckAfter) {
			t.Fatalf("busy after %v: %v", waited, b.progress.busy())
		}
	}
	b.progress.note()
	w.tick(b, stuckAfter, func() { warnings++ })
	if warnings != 1 || b.progress.busy() {
		t.Errorf("%d warnings; busy after a turn: %v", warnings, b.progress.busy())
	}
	w.tick(b, watchTick, b.progress.note)
	if b.progress.busy() {
		t.Error("it is busy although it has moved on during the tick")
	}
}

func TestWatchdogDismissesAnIdleGoroutine(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		started := 0
		b := newInbox(func() { started++ })
		var w watchdog
		for range dismissAfter / watchTick {
			w.tick(b, stuckAfter, nil)
		}
		closed := b.run(nil)
		b.offer(ownWork)
		b.offer(ownWork)
		if closed || started != 1 {
			t.Errorf("closed: %v; two messages have started %d goroutines", closed, started)
		}
	})
}

func TestWorkThatWouldBeRepeatedIsNotStuck(t *testing.T) {
	var p progress
	check := func(when string, busy, stuck bool) {
		t.Helper()
		if p.busy() != busy || p.stuck() != stuck {
			t.Errorf("%s: busy %v, stuck %v", when, p.busy(), p.stuck())
		}
	}
	p.beginOwn()
	p.markBusy(0)
	check("in own work", true, false)
	p.endOwn()
	check("after it", false, false)
	p.markBusy(1)
	check("in a request", true, true)
	p.noteSlowCommand(time.Now().Add(time.Hour))
	check("in a slow command", true, false)
}
