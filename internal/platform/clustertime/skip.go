package clustertime

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Skips is the idle time that a simulation has left out. All its nodes share one, so their times move together, and
// none takes that for a wrong clock. Outside simulations there is none, and a nil *Skips has skipped nothing.
type Skips struct {
	total atomic.Int64 // in microseconds

	mu     sync.Mutex
	recent []Step // those of the last leapMemory, oldest first
}

// Add moves the times of all nodes forward. Wake their Sleepers afterwards.
func (s *Skips) Add(d time.Duration) {
	d = d.Truncate(time.Microsecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.recent) > 0 && time.Since(s.recent[0].At) > leapMemory {
		s.recent = s.recent[1:]
	}
	s.recent = append(s.recent, Step{By: d, At: time.Now()})
	s.total.Add(d.Microseconds())
}

// Total is how far the cluster's time is ahead of the wall clocks by now.
func (s *Skips) Total() time.Duration {
	if s == nil {
		return 0
	}
	return time.Duration(s.total.Load()) * time.Microsecond
}

// within returns what was skipped in the last d of the monotonic clock.
func (s *Skips) within(d time.Duration) (sum time.Duration) {
	if s.Total() == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	since := time.Now().Add(-d)
	for _, skip := range slices.Backward(s.recent) {
		if skip.At.Before(since) {
			break
		}
		sum += skip.By
	}
	return sum
}

// Due is the first call in a lane of deferred calls.
type Due struct {
	Service   string
	Partition int
	Lane      string
	At        time.Time // in the cluster's time; past while the call is under way
}

// Sleeper is the part of a node that waits for moments of the cluster's time, with timers that no skip moves.
type Sleeper struct {
	Due  func() []Due // the moments that must not be skipped
	Wake func()       // has it read the time again; does not block
}

// SkipWith makes l follow s, which may be nil. It must be called before l is shared.
func (l *Timeline) SkipWith(s *Skips) { l.skips = s }

// Skips returns what l follows; nil outside simulations, and if l is nil.
func (l *Timeline) Skips() *Skips {
	if l == nil {
		return nil
	}
	return l.skips
}

// Unskipped returns the cluster's time without the skips. That is what follows the wall clocks.
func (l *Timeline) Unskipped() time.Time {
	return time.UnixMicro(l.scale.Load().base + time.Since(l.born).Microseconds())
}

// SetSleeper replaces the node's Sleeper.
func (l *Timeline) SetSleeper(s *Sleeper) { l.sleeper.Store(s) }

// Sleeper returns the node's Sleeper; nil if it has none yet.
func (l *Timeline) Sleeper() *Sleeper { return l.sleeper.Load() }
