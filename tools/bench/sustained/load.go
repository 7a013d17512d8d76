//go:build linux && (amd64 || arm64)

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/client"
)

// tally counts the calls that have ended in a period.
type tally struct {
	began, ended, lastSuccess time.Time
	latencies                 []time.Duration // of successes
	gap                       time.Duration   // the longest time without a success
	refused, maybe, other     int
	example                   error // of maybe or other
}

func (t tally) successes() float64 { return float64(len(t.latencies)) }
func (t tally) failures() int      { return t.refused + t.maybe + t.other }
func (t tally) seconds() float64   { return t.ended.Sub(t.began).Seconds() }
func (t tally) rate() float64      { return t.successes() / t.seconds() }

func (t tally) p99() time.Duration {
	if len(t.latencies) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(t.latencies))[len(t.latencies)*99/100]
}

func (t tally) String() string {
	text := fmt.Sprintf("%.0f/s, p99 %d ms, longest gap %.1f s; of %d calls %d overload, %d maybe, %d other errors",
		t.rate(), t.p99().Milliseconds(), t.gap.Seconds(), len(t.latencies)+t.failures(), t.refused, t.maybe, t.other)
	if t.example != nil {
		text += fmt.Sprintf(" (%.200v)", t.example)
	}
	return text
}

// load makes calls until stop.
type load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex
	tally tally
}

func newLoad(ctx context.Context) (*load, context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	l := &load{cancel: cancel}
	l.take()
	return l, ctx
}

// closedLoop has callers who each wait for a reply before their next call.
func closedLoop(ctx context.Context, callers int, call func(context.Context) error) *load {
	l, ctx := newLoad(ctx)
	for range callers {
		l.running.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				err := call(ctx)
				l.count(began, err)
				if err != nil {
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}
	return l
}

// openLoop begins so many calls a second, whatever becomes of them. Latency counts from when a call was due.
func openLoop(ctx context.Context, rate float64, call func(context.Context) error) *load {
	l, ctx := newLoad(ctx)
	interval := time.Duration(float64(time.Second) / rate)
	l.running.Go(func() {
		for due := time.Now(); sleep(ctx, time.Until(due)) == nil; due = due.Add(interval) {
			l.running.Go(func() { l.count(due, call(ctx)) })
		}
	})
	return l
}

func (l *load) count(began time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, now := &l.tally, time.Now()
	switch {
	case err == nil:
		t.latencies = append(t.latencies, now.Sub(began))
		t.gap = max(t.gap, now.Sub(t.lastSuccess))
		t.lastSuccess = now
	case errors.Is(err, client.ErrMaybe):
		t.maybe++
		t.example = err
	case errors.Is(err, client.ErrOverload):
		t.refused++
	default:
		t.other++
		t.example = err
	}
}

// take ends a period, and begins the next.
func (l *load) take() tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, now := l.tally, time.Now()
	t.ended = now
	t.gap = max(t.gap, now.Sub(t.lastSuccess))
	l.tally = tally{began: now, lastSuccess: now}
	return t
}

func (l *load) stop() {
	l.cancel()
	l.running.Wait()
}

// watch waits for so long, and prints the progress.
func (l *load) watch(ctx context.Context, on servers, d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); {
		step := min(10*time.Second, time.Until(end))
		before, used := l.peek(), on.traffic()
		if err := errors.Join(sleep(ctx, step), on.crash()); err != nil {
			return err
		}
		now := l.peek()
		progress("%.0f/s, %d failed; a second: %v", (now.successes()-before.successes())/step.Seconds(),
			now.failures()-before.failures(), on.traffic().minus(used).per(step.Seconds()))
	}
	return nil
}

func (l *load) peek() tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tally
}
