package dataplane

import (
	"context"
	"sync/atomic"
	"time"
)

// pauses detects that this process or its machine was suspended. Other nodes may have given up on it
// meanwhile.
type pauses struct {
	born time.Time
	seen atomic.Int64 // nanoseconds since born: when it was last seen running
	over atomic.Int64 // ... and when the last pause was over
}

// pausePoll is the polling interval of the pause detector.
const pausePoll = 50 * time.Millisecond

// watch polls the clock until ctx ends.
func (p *pauses) watch(ctx context.Context) {
	tick := time.NewTimer(untilTick(pausePoll))
	defer tick.Stop()
	for ctx.Err() == nil {
		p.look()
		select {
		case <-tick.C:
			tick.Reset(untilTick(pausePoll))
		case <-ctx.Done():
		}
	}
}

// untilTick returns the time until the next multiple of d. Periodic tasks align to it, so an idle process
// wakes once for all of them.
func untilTick(d time.Duration) time.Duration {
	return d - time.Duration(time.Now().UnixNano()%int64(d))
}

// look records a pause that has just ended. Any goroutine may be the first to run after one.
func (p *pauses) look() {
	now := int64(time.Since(p.born))
	seen := p.seen.Load()
	if now-seen >= int64(longLull) {
		p.over.Store(now)
	}
	if now > seen {
		p.seen.CompareAndSwap(seen, now)
	}
}

// since reports whether there has been a pause since t.
func (p *pauses) since(t time.Time) bool {
	p.look()
	over := p.over.Load()
	return over > 0 && time.Duration(over) > t.Sub(p.born)
}
