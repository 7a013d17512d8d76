package backlog

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

// Path stands for the links and disks that a command's bytes must pass. Its dynamic type must be comparable, since it
// is a map key.
type Path interface {
	// Bottleneck returns the window that limits the path now; nil if none does. It must not call the Queue.
	Bottleneck() *Window
}

// line identifies the commands that must keep their order: those of one key. A node has one Queue both for the commands
// that it forwards and for those that it runs. These two kinds need no order between them, so each has its own line.
type line struct {
	key    waiting.ID
	onward bool
}

// Verdict is a Queue's decision on a command: send it now, wait, or refuse it.
type Verdict uint8

// The verdicts.
const (
	Go Verdict = iota
	Wait
	Refuse
)

// Command is a command that asks a Queue whether it may be sent.
type Command struct {
	Ticket  waiting.Ticket
	Path    Path
	Bytes   int64 // how many bytes the command is expected to send
	Guessed bool  // Bytes may be far too low, so reserveRoom reserves at least Small bytes
	Onward  bool  // the command is being forwarded, and its receiver must send it again to replicate it
	// OnVerdict is the callback that ends a wait, with Go or Refuse. It must not block. A Queue makes one such call at a time.
	// After Go, the command's owner must call Done.
	OnVerdict func(Verdict)

	queue   *Queue
	lane    *lane
	key     *keyState
	since   time.Time
	rank    int64
	verdict Verdict
	window  *Window      // the window that limited the command's path when the verdict was made
	promise atomic.Int64 // the bytes that the command has reserved in window.promised
	lapse   *time.Timer  // frees the reservation if Done is not called in time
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

// reserveRoom counts c against its window from its verdict until its bytes are really queued. Otherwise all waiting
// commands would be granted the same room. The reservation expires after recheck, so that a slow handler does not leave the
// link idle.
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

// late reports whether c would miss its deadline even if it were sent now. While other commands wait, the estimate is
// raised by half: they will keep the link busy, so refusing c wrongly wastes nothing, while sending it in vain wastes their
// time.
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

// mayWait reports whether c can still finish in time if it waits for w until the given moment.
//
// After its wait, a command may have to cross three links as slow as this one: to its coordinator, to its leader, and to a
// follower. Usually it crosses fewer, and the link's rate may be unknown. So the time kept free for that is capped at
// Ticket.Guess, which is about half of the time that c had left when it joined the queue.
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
