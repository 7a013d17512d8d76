package clock

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Distances from the wall clock.
const (
	reserveAhead = 300 * time.Millisecond // how far ahead of what is issued the ceiling is set
	reserveEarly = 150 * time.Millisecond // the next ceiling is fetched when less than this is left
	MaxAhead     = 500 * time.Millisecond // how far ahead of this clock another node's may be

	// FarAhead is the furthest that a clock is moved ahead of the wall clock: a fallback's lead
	// plus a margin. A later time comes from a wrong clock.
	FarAhead = 2 * FallbackLead
)

// ErrAhead reports a stamp too far ahead of this node's clock.
var ErrAhead = errors.New("stamp is too far ahead of this node's clock")

// errEnd reports that the time would overflow.
var errEnd = errors.New("the clock has no time left")

// Reserver keeps a clock's ceiling: a Journal.
type Reserver interface {
	// Ceiling is the highest ceiling ever set, 0 if none.
	Ceiling() uint64
	// SetCeiling returns when the ceiling is durably at least c.
	SetCeiling(c uint64) error
	// Rewind makes c the ceiling, durably, though it was higher.
	Rewind(c uint64) error
	// Passed is the highest time that Pass was called with, 0 if it was not.
	Passed() uint64
	// Pass returns when Passed is durably at least t.
	Pass(t uint64) error
}

// Clock is a node's hybrid logical clock. Its times strictly increase, even across crashes and
// a wall clock that is set back: it issues times only up to a durable ceiling, and restarts
// above that. It is safe for concurrent use.
//
// A ceiling far ahead of the wall clock stems from a wrong clock and is discarded, or this
// node's writes would hide other nodes' until that time. The clock then begins a new life, in
// which times above Passed may repeat.
//
// A time counts 1/65,536 ms since 1970, so nodes with synchronized clocks order writes even
// within a millisecond.
type Clock struct {
	node    uint64
	now     func() time.Time
	reserve Reserver

	reserved atomic.Uint64 // a copy of ceiling for lock-free reads

	mu       sync.Mutex // never held while a ceiling is made durable
	last     uint64     // the highest time issued or observed
	ceiling  uint64     // durable: no time above it is issued
	underway *reservation
	closed   bool
	wg       sync.WaitGroup // reservations
}

// reservation is a ceiling on its way to the disk.
type reservation struct {
	done chan struct{} // closed when err is set
	err  error
}

// New makes the clock of node, 16 hexadecimal digits. now is the wall
// clock, time.Now if nil.
func New(node ring.NodeID, now func() time.Time, reserve Reserver) (*Clock, error) {
	n, err := strconv.ParseUint(string(node), 16, 64)
	if err != nil {
		return nil, fmt.Errorf("node id %q: %w", node, err)
	}
	if now == nil {
		now = time.Now
	}
	c := reserve.Ceiling()
	if wall := max(Time(now()), reserve.Passed()); c > wall && c-wall > Span(FarAhead) {
		c = wall
		if err := reserve.Rewind(c); err != nil {
			return nil, fmt.Errorf("set the clock back by %d ms: %w", (reserve.Ceiling()-c)>>16, err)
		}
	}
	return &Clock{node: n, now: now, reserve: reserve, last: c, ceiling: c}, nil
}

// lead is how far c is ahead of the wall clock, rounded up; 0 if it is not.
func (c *Clock) lead() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if wall := Time(c.now()); c.last > wall {
		return time.Duration((c.last-wall)>>16+1) * time.Millisecond
	}
	return 0
}

// Now issues a time. It waits for the disk only if the ceiling is reached: on
// the first call after an idle while, or when the disk takes long.
func (c *Clock) Now() (uint64, error) {
	for {
		t, wait, err := c.issue()
		if wait == nil {
			return t, err
		}
		<-wait.done
		if wait.err != nil {
			return 0, wait.err
		}
	}
}

// issue is a time, or what to wait for before trying again.
func (c *Clock) issue() (uint64, *reservation, error) {
	wall := Time(c.now())
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return 0, nil, storage.ErrClosed
	case c.last == math.MaxUint64:
		return 0, nil, errEnd
	}
	t := max(wall, c.last+1)
	if c.underway == nil && (t > c.ceiling || c.ceiling-t < Span(reserveEarly)) {
		c.startReserving(t)
	}
	if t > c.ceiling {
		return 0, c.underway, nil
	}
	c.last = t
	return t, nil, nil
}

// startReserving sets the ceiling ahead of t in a goroutine. The caller holds mu.
func (c *Clock) startReserving(t uint64) {
	r := &reservation{done: make(chan struct{})}
	c.underway = r
	ceiling := t + min(Span(reserveAhead), math.MaxUint64-t)
	c.wg.Go(func() {
		err := c.reserve.SetCeiling(ceiling)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil {
			c.ceiling = max(c.ceiling, ceiling)
			c.reserved.Store(c.ceiling)
		} else {
			r.err = fmt.Errorf("reserve time: %w", err)
		}
		c.underway = nil
		close(r.done)
	})
}

// Observe moves the clock past t, which came with another node's write. It
// refuses with ErrAhead if t is more than 500 ms ahead of the wall clock.
func (c *Clock) Observe(t uint64) error {
	wall := Time(c.now())
	if t > wall && t-wall > Span(MaxAhead) {
		return fmt.Errorf("%w: by %d ms", ErrAhead, (t-wall)>>16)
	}
	c.observe(t, wall)
	return nil
}

// ObserveTrusted moves the clock past t, unless that is far ahead: for times that the
// cluster has accepted before, in a transfer or in this node's own stores.
func (c *Clock) ObserveTrusted(t uint64) { c.observe(t, Time(c.now())) }

func (c *Clock) observe(t, wall uint64) {
	if t > wall && t-wall > Span(FarAhead) {
		return // what replaces such a record is stamped above it all the same: see after
	}
	c.mu.Lock()
	c.last = max(c.last, t)
	c.mu.Unlock()
}

// after returns a time later than have and no earlier than t, which the clock has just issued,
// without moving the clock. Adding the low bits of t avoids reusing a time whose record was
// lost in a crash.
func after(have, t uint64) (uint64, error) {
	if t > have {
		return t, nil
	}
	if have > math.MaxUint64-math.MaxUint16-1 {
		return 0, errEnd
	}
	return have + 1 + t&math.MaxUint16, nil
}

// Pass returns when no time up to t will be issued any more, also after a restart.
func (c *Clock) Pass(t uint64) error {
	for {
		c.mu.Lock()
		c.last = max(c.last, t)
		switch {
		case c.ceiling >= t: // where a restarted clock begins, unless it is set back
			c.mu.Unlock()
			return c.reserve.Pass(t)
		case c.closed:
			c.mu.Unlock()
			return storage.ErrClosed
		case c.underway == nil:
			c.startReserving(t)
		}
		r := c.underway
		c.mu.Unlock()
		<-r.done
		if r.err != nil {
			return r.err
		}
	}
}

// Latest is the highest time issued or observed.
func (c *Clock) Latest() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// Close waits for a reservation under way and returns its error; Now fails with
// ErrClosed from then on.
func (c *Clock) Close() error {
	c.mu.Lock()
	c.closed = true
	r := c.underway
	c.mu.Unlock()
	c.wg.Wait()
	if r == nil {
		return nil
	}
	return r.err
}

// Time is t as a time of the clock; times before 1970 are 1970.
func Time(t time.Time) uint64 { return wire.StampTime(t) }

// Instant undoes Time. It rounds up.
func Instant(t uint64) time.Time {
	return time.UnixMilli(int64(t >> 16)).Add(time.Duration(t&0xffff+1) * time.Millisecond >> 16)
}

// Span is d as a difference of clock times, in whole milliseconds.
func Span(d time.Duration) uint64 { return wire.StampSpan(d) }
