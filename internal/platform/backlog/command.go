package backlog

import (
	"hash/maphash"
	"sync/atomic"
	"time"
)

// Path is the links that a command needs. Its type must be comparable.
type Path interface {
	// Bottleneck returns the window that limits the path now; nil if none does. It must not call the Queue.
	Bottleneck() *Window
}

// Caller is an optional interface of a request's caller.
type Caller interface {
	// Source returns a comparable value that stands for the end user, or else for the connection.
	Source() any
	// MayHaveRun reports whether this is a retry, whose refusal would leave the outcome open.
	MayHaveRun() bool
}

// Key stands for commands that keep their order.
type Key uint64

var seed = maphash.MakeSeed()

// KeyOf returns the Key of a record. Equal names in different spaces have nothing to do with each other.
func KeyOf[S comparable](space S, bucket string, name []byte) Key {
	return Key(maphash.Comparable(seed, [...]uint64{maphash.Comparable(seed, space), maphash.String(seed, bucket), maphash.Bytes(seed, name)}))
}

// Verdict is what a Queue says to a command.
type Verdict uint8

// The verdicts.
const (
	Go Verdict = iota
	Wait
	Refuse
)

// Command is a command that asks a Queue for its turn.
type Command struct {
	Path     Path
	Key      Key
	Source   any   // see Caller
	Bytes    int64 // that it is expected to send
	Guessed  bool  // it may send far more, so few like it go at once
	Onward   bool  // its receiver has yet to replicate it
	Deadline time.Time
	// Turn ends a wait, with Go or Refuse. It must not block. A Queue makes one such call at a time. After Go, Done must
	// follow.
	Turn func(Verdict)

	queue   *Queue
	lane    *lane
	key     *keyState
	since   time.Time
	rank    int64
	verdict Verdict
	window  *Window      // its bottleneck at the verdict
	promise atomic.Int64 // its part of window.promised
	lapse   *time.Timer  // ends the promise
}

// Bottleneck returns the window for which c was refused.
func (c *Command) Bottleneck() *Window { return c.window }

// Done says that c has been sent, or never will be.
func (c *Command) Done() {
	c.queue.forget(c)
	if c.lapse != nil {
		c.lapse.Stop()
	}
	c.endPromise()
}

// reserveRoom keeps room for c until it is done. A slow handler must not leave the link idle, so that lasts only briefly.
func (c *Command) reserveRoom() {
	bytes := c.Bytes
	if c.Guessed {
		bytes = max(bytes, Small)
	}
	c.promise.Store(bytes)
	c.window.promised.Add(bytes)
	c.lapse = time.AfterFunc(recheck, c.endPromise)
}

func (c *Command) endPromise() {
	if bytes := c.promise.Swap(0); bytes > 0 {
		c.window.promised.Add(-bytes)
		c.window.offerRoom()
	}
}

// late reports whether c would miss its deadline if it went now. While commands wait, the link has work without c, so
// a refusal costs little and the estimate is cautious.
func (c *Command) late(w *Window, now time.Time) bool {
	needed := w.Delay(c.Bytes)
	if needed == 0 || c.Deadline.IsZero() {
		return false
	}
	if c.Onward {
		needed += w.timeFor(c.Bytes)
	}
	if !c.queue.Idle() {
		needed += needed / 2
	}
	return needed+w.slack() > c.Deadline.Sub(now)
}

// mayWait reports whether c can still finish if it waits until then. It keeps the time to cross three such links: to its
// coordinator, to its leader, and to a follower. That is at most half of its time, which it also keeps while the link's
// rate is unknown.
func (c *Command) mayWait(w *Window, until time.Time) bool {
	if c.Deadline.IsZero() || w == nil {
		return true
	}
	kept := c.Deadline.Sub(c.since) / 2
	if crossing := w.timeFor(Small + c.Bytes); crossing > 0 {
		kept = min(kept, 3*(crossing+w.slack()))
	}
	return c.Deadline.Sub(until) > kept
}
