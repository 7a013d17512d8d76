package host

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// tasks owns every goroutine of the package except the vnodes' workers.
type tasks struct {
	cancel context.CancelFunc // of env.ctx
	wg     sync.WaitGroup

	mu      sync.RWMutex // held to add a task, so that none starts after stop
	stopped bool
}

// enter counts the calling goroutine as a task until leave; false after stop.
func (t *tasks) enter() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if !t.stopped {
		t.wg.Add(1)
	}
	return !t.stopped
}

func (t *tasks) leave() { t.wg.Done() }

// spawn runs fn as a task; false after stop.
func (t *tasks) spawn(fn func()) bool {
	if !t.enter() {
		return false
	}
	go func() {
		defer t.leave()
		fn()
	}()
	return true
}

// stop cancels all tasks and waits for them.
func (t *tasks) stop() {
	t.mu.Lock()
	t.stopped = true
	t.mu.Unlock()
	t.cancel()
	t.wg.Wait()
}

// wake wakes the loop that waits on ch, now or later. ch has a buffer of one.
func wake(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default: // a wake-up is pending
	}
}

// untilTick is the time until the next multiple of d. Periodic loops align to it, so that an
// idle process wakes once for all of them.
func untilTick(d time.Duration) time.Duration {
	return d - time.Duration(time.Now().UnixNano()%int64(d))
}

// backoff waits longer each time, with full jitter.
type backoff struct{ next, limit time.Duration }

func newBackoff(first, limit time.Duration) *backoff { return &backoff{next: first, limit: limit} }

// sleep waits; false if ctx has ended.
func (b *backoff) sleep(ctx context.Context) bool { return pause(ctx, b.delay()) }

// delay is how long to wait now.
func (b *backoff) delay() time.Duration {
	d := b.next/2 + rand.N(b.next)
	b.next = min(b.next*2, b.limit)
	return d
}

// pause waits for d; false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
