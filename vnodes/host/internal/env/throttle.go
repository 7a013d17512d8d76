package env

import (
	"context"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/system"
)

// Throttle limits bytes per second. An idle throttle admits at once, and a changed limit also
// applies to callers that wait already.
type Throttle struct {
	limit func() int64 // bytes per second; less than 1 for no limit

	mu   sync.Mutex // held for arithmetic
	debt float64    // bytes that have passed and are not paid for, at time at
	at   time.Time
}

// FixedThrottle returns a throttle whose limit never changes.
func FixedThrottle(perSecond int64) *Throttle {
	return &Throttle{limit: func() int64 { return perSecond }}
}

// throttleRecheck is how long a waiting caller goes by a limit that may have changed.
const throttleRecheck = 100 * time.Millisecond

// Pass waits until n more bytes may pass; false if ctx has ended.
func (t *Throttle) Pass(ctx context.Context, n int) bool {
	for {
		wait := t.try(n, time.Now())
		if wait <= 0 {
			return ctx.Err() == nil
		}
		if !system.Sleep(ctx, min(wait, throttleRecheck)) {
			return false
		}
	}
}

// try lets n bytes pass at now, or says how long to wait.
func (t *Throttle) try(n int, now time.Time) time.Duration {
	limit := float64(t.limit())
	t.mu.Lock()
	defer t.mu.Unlock()
	if limit < 1 {
		t.debt = 0
		return 0
	}
	t.debt = max(0, t.debt-limit*now.Sub(t.at).Seconds())
	t.at = now
	if t.debt > 0 {
		return max(time.Duration(t.debt/limit*float64(time.Second)), 1) // 0 would admit without charging
	}
	t.debt = float64(n)
	return 0
}
