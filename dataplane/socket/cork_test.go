package socket

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Who keeps to the cork is woken when it is released, or soon, if that takes long; nobody
// is kept waiting for a cork that nobody holds.
func TestCorkKeeps(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		k := new(Cork)
		woken := make(chan struct{}, 3)
		wake := func() { woken <- struct{}{} }
		if k.Keep(wake) {
			t.Fatal("kept by nobody")
		}
		k.Hold()
		for range 2 {
			if !k.Keep(wake) || len(woken) != 0 {
				t.Fatal("not kept")
			}
		}
		k.Release()
		if len(woken) != 2 {
			t.Fatalf("%d woken at the release", len(woken))
		}
		k.Hold()
		k.Keep(wake)
		begun := time.Now()
		<-woken
		<-woken
		<-woken
		if waited := time.Since(begun); waited > 2*CorkTick {
			t.Errorf("woken after %v", waited)
		}
		k.Release()
		if len(woken) != 0 {
			t.Error("woken twice")
		}
	})
}

type countedOutput struct{ wakes atomic.Int32 }

func (*countedOutput) Flush()  {}
func (o *countedOutput) Wake() { o.wakes.Add(1) }

func TestCorkTimesOnlyTheLatestLinger(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		k, o := new(Cork), new(countedOutput)
		for range 10 {
			k.Linger(o)
			time.Sleep(CorkTick * 3 / 4)
		}
		if n := o.wakes.Load(); n != 0 {
			t.Errorf("%d wake-ups for output that had left", n)
		}
		time.Sleep(3 * CorkTick)
		if n := o.wakes.Load(); n != 1 {
			t.Errorf("%d wake-ups for the last output, want 1", n)
		}
	})
}

// Traffic puts the timer off, but not beyond the limit of what has waited longest.
func TestCorkTimerIsPutOff(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		k, slow, busy := new(Cork), new(countedOutput), new(countedOutput)
		k.Linger(slow)
		for round := range 20 {
			k.Hold()
			k.Defer(busy)
			time.Sleep(CorkTick / 2)
			synctest.Wait()
			k.Release()
			if woken := slow.wakes.Load() == 1; woken != (round >= 3) {
				t.Fatalf("after %d half ticks the lingering output was woken %d times", round+1, slow.wakes.Load())
			}
		}
		if n := busy.wakes.Load(); n != 0 {
			t.Errorf("%d wake-ups for output that was released in time", n)
		}
	})
}

// wakingOutput calls a function when it is woken.
type wakingOutput struct{ woken func() }

func (*wakingOutput) Flush()  {}
func (o *wakingOutput) Wake() { o.woken() }

// The timer wakes outputs outside the lock, while others use the cork.
func TestCorkIsUsedWhileItsTimerWakes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		k, last := new(Cork), new(countedOutput)
		batch := func() {
			k.Hold()
			k.Defer(new(countedOutput))
			k.Defer(new(countedOutput))
			k.Release()
		}
		batch()
		batch() // leaves buffers to be reused
		k.Linger(&wakingOutput{batch})
		k.Linger(last)
		time.Sleep(3 * CorkTick)
		if n := last.wakes.Load(); n != 1 {
			t.Errorf("%d wake-ups, want 1", n)
		}
	})
}
