package system

import (
	"context"
	"time"
)

// Sleep waits for d or until ctx ends, and reports whether ctx goes on.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 { // expired timers in a synctest bubble can crash the race detector
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Backoff is a series of delays that begins with First and doubles up to Limit. Next and Sleep step through it, for
// one goroutine at a time; a caller who counts its tries itself uses Delay.
type Backoff struct {
	First, Limit time.Duration

	tries int
}

// Delay returns the delay after try, counted from 0, without jitter.
func (b Backoff) Delay(try int) time.Duration {
	if b.First > b.Limit>>try {
		return b.Limit
	}
	return b.First << try
}

// Next returns the next delay, with jitter.
func (b *Backoff) Next() time.Duration {
	b.tries++
	return Jitter(b.Delay(b.tries - 1))
}

// Sleep waits for the next delay or until ctx ends, and reports whether ctx goes on.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Jitter returns a random duration from half of d to one and a half times d, which must be positive.
func Jitter(d time.Duration) time.Duration { return d/2 + Below(d) }

// UntilTick returns the time until the next multiple of d. Periodic loops align to it, so that an idle process wakes
// once for all of them.
func UntilTick(d time.Duration) time.Duration {
	return d - time.Duration(time.Now().UnixNano()%int64(d))
}

// Wake wakes the loop that waits on ch, now or later. ch has a buffer of one.
func Wake(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default: // a wake-up is pending
	}
}
