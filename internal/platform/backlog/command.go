package backlog

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

// Path is the links that a command needs. Its type must be comparable.
type Path interface {
	// Bottleneck returns the window that limits the path now; nil if none does. It must not call the Queue.
	Bottleneck() *Window
}

// line stands for commands that keep their order. A node has one Queue for those that it forwards and those that it runs,
// which have nothing to do with each other.
type line struct {
	key    waiting.ID
	onward bool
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
	Ticket  waiting.Ticket
	Path    Path
	Bytes   int64 // that it is expected to send
	Guessed bool  // it may send far more, so few like it go at once
	Onward  bool  // its receiver has yet to replicate it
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

func (c *Command) line() line { return line{c.Ticket.Key, c.Onward} }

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
	if needed == 0 {
		return false
	}
	if c.Onward {
		needed += w.timeFor(c.Bytes)
	}
	if !c.queue.Idle() {
		needed += needed / 2
	}
	return !c.Ticket.InTime(now, needed+w.slack())
}

// mayWait reports whether c can still finish if it waits until then. It needs the time to cross three such links: to its
// coordinator, to its leader, and to a follower. That is rarely so, and the link's rate may be unknown, so it is taken to
// need no more than any request does after a queue that cannot tell.
func (c *Command) mayWait(w *Window, until time.Time) bool {
	if w == nil {
		return true
	}
	need := c.Ticket.Guess(c.since)
	if crossing := w.timeFor(Small + c.Bytes); crossing > 0 {
		need = min(need, 3*(crossing+w.slack()))
	}
	return c.Ticket.InTime(until, need)
}
