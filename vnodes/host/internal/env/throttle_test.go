package env

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// A throttle limits all its callers together, and admits at once after an idle period.
func TestSharedThrottle(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		r := FixedThrottle(1000)
		begun := time.Now()
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for range 10 {
					r.Pass(t.Context(), 100)
				}
			})
		}
		wg.Wait()
		if took := time.Since(begun); took < 3900*time.Millisecond || took > 4*time.Second {
			t.Errorf("4000 bytes passed in %v", took)
		}
		time.Sleep(time.Second)
		begun = time.Now()
		if r.Pass(t.Context(), 5000); time.Since(begun) > 0 {
			t.Errorf("the first waited for %v", time.Since(begun))
		}
	})
}

// A limit that changes holds for those who wait already.
func TestThrottle(t *testing.T) {
	var limit atomic.Int64
	limit.Store(1000)
	x := &Throttle{limit: limit.Load}
	now := time.Now()
	if wait := x.try(500, now); wait != 0 {
		t.Errorf("the first waits %s", wait)
	}
	if wait := x.try(1, now); wait != 500*time.Millisecond {
		t.Errorf("the next waits %s", wait)
	}
	if wait := x.try(1, now.Add(250*time.Millisecond)); wait != 250*time.Millisecond {
		t.Errorf("half later it waits %s", wait)
	}
	limit.Store(10_000)
	if wait := x.try(1, now.Add(250*time.Millisecond)); wait != 25*time.Millisecond {
		t.Errorf("with ten times as much it waits %s", wait)
	}
	limit.Store(-1)
	if wait := x.try(1<<30, now); wait != 0 {
		t.Errorf("without a limit it waits %s", wait)
	}
}
