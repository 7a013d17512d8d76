package dataplane

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/outbox"
	"github.com/ringcore/ringcore/metadata/ring"
)

// call is one request that this node has sent, or will send when it is connected.
type call struct {
	done     func(wire.Frame, error)
	deadline time.Duration // on the Peers' clock; 0 for none
	taken    uint64        // how often the outbox had been taken when the call was queued
	read     bool          // an OpRead or OpQuery
}

// lingerFrom is the number of reads in flight to a peer from which further reads stay queued
// until a reply arrives. They then share one system call and one wakeup, in each direction.
const lingerFrom = 4

// link is a live outbound connection to a peer. The goroutine that removes an entry from pending calls its
// done, so done runs exactly once.
type link struct {
	node  ring.NodeID
	c     net.Conn
	out   *outbox.Outbox
	saw   func(ring.NodeID, uint64)
	heard atomic.Bool // the peer has sent or read something since tick last looked
	quiet int         // ticks since the last sign of the peer; used only by tick
	asked int         // quiet ticks with a ping outstanding or the queue full
	mute  int         // ticks since the last request was sent, while any is unanswered
	told  uint64      // the last request's id when mute was reset
	max   int
	off   fastpath.Off

	live      *Liveness
	unreached bool // as the peer's last reply said; reader only

	traces  bool // the peer reads traces
	digests bool // the peer supports digest reads

	mu      sync.Mutex // held for a few instructions, never while done is called
	id      uint64     // the last request's
	pending map[uint64]call
	reads   int // pending reads
	pings   int // pending pings
	closed  bool
	why     error // why this side ended the connection, if it did
}

// send queues a request. If it returns an error the request surely does not run
// and done has not been, and will not be, called.
func (l *link) send(h *wire.Header, body []byte, c call) *wire.Error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return wire.Errorf(wire.Unavailable, "the connection to node %s broke", l.node)
	}
	if len(l.pending) >= l.max {
		l.mu.Unlock()
		return wire.Errorf(wire.Overload, "%d requests are under way to node %s", l.max, l.node)
	}
	if h.Op == wire.OpRead && h.Flags&wire.FlagDigest != 0 && !l.digests {
		l.mu.Unlock()
		return wire.Errorf(wire.Unavailable, "node %s is of another version now", l.node)
	}
	l.id++
	h.ID = l.id
	if !l.traces {
		h.Trace = nil
	}
	c.taken, c.read = l.out.Writes(), h.Op == wire.OpRead || h.Op == wire.OpQuery
	l.pending[h.ID] = c
	linger := c.read && l.reads >= lingerFrom && !l.off.Has(fastpath.Linger)
	if c.read {
		l.reads++
	}
	l.mu.Unlock()

	err := l.out.Offer(h, body, linger)
	if err == nil {
		return nil
	}
	if _, mine := l.remove(h.ID); !mine {
		return nil // already removed, and done was called
	}
	if err == outbox.ErrFull {
		return wire.Errorf(wire.Overload, "%d bytes wait to be written to node %s", maxPeerQueued, l.node)
	}
	return wire.Errorf(wire.Unavailable, "the connection to node %s broke", l.node)
}

func (l *link) remove(id uint64) (call, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, ok := l.pending[id]
	delete(l.pending, id)
	if c.read {
		l.reads--
	}
	return c, ok
}

// run serves the connection until it breaks and says why; fail must follow. It
// owns the writer's goroutine.
func (l *link) run() error {
	var writer sync.WaitGroup
	writer.Go(func() {
		_ = l.out.Run()
		_ = l.c.Close() // wakes the reader
	})
	err := l.read()
	l.close(err)
	writer.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.why
}

// close ends run soon, for the reason why. It may be called again.
func (l *link) close(why error) {
	l.mu.Lock()
	if l.why == nil {
		l.why = why
	}
	l.mu.Unlock()
	l.out.Close()
	_ = l.c.Close()
}

// Read records that the peer sent something, once per read and not per frame.
func (l *link) Read(p []byte) (int, error) {
	n, err := l.c.Read(p)
	if n > 0 {
		l.heard.Store(true)
	}
	return n, err
}

func (l *link) read() error {
	batch := outbox.Batch{Frames: wire.NewReader(l, wire.MaxBody), Out: l.out}
	defer batch.End()
	defer l.noteUnreached(false)
	for {
		f, err := batch.Next()
		if err != nil {
			return fmt.Errorf("read answer: %w", err)
		}
		if f.Kind != wire.KindReply {
			return fmt.Errorf("frame of kind %d where an answer was expected", f.Kind)
		}
		if f.Code == wire.ShuttingDown && f.Flags&wire.FlagLast != 0 {
			return errGoAway
		}
		l.saw(l.node, f.Epoch)
		l.noteUnreached(f.Flags&wire.FlagUnreached != 0)
		if c, ok := l.remove(f.ID); ok { // else its deadline has passed
			c.done(f, nil)
		}
	}
}

// fail ends every pending call: those that may have been written with Maybe.
func (l *link) fail(cause error) {
	l.mu.Lock()
	l.closed = true
	pending := l.pending
	l.pending = nil
	l.mu.Unlock()
	taken := l.out.Writes()
	maybe := wire.Errorf(wire.Maybe, "the connection to node %s broke: %v", l.node, cause)
	unsent := wire.Errorf(wire.Unavailable, "the connection to node %s ended before the request was accepted: %v", l.node, cause)
	for _, c := range pending {
		if c.taken == taken || errors.Is(cause, errGoAway) {
			c.done(wire.Frame{}, unsent)
		} else {
			c.done(wire.Frame{}, maybe)
		}
	}
}

// expire ends the calls whose deadline has passed.
func (l *link) expire(now time.Duration) {
	l.mu.Lock()
	var late []call
	for id, c := range l.pending {
		if c.deadline != 0 && c.deadline <= now {
			late = append(late, c)
			delete(l.pending, id)
			if c.read {
				l.reads--
			}
		}
	}
	l.mu.Unlock()
	for _, c := range late {
		c.done(wire.Frame{}, wire.Errorf(wire.Deadline, "node %s has not answered in time", l.node))
	}
}

// linkHealth is the result of tick. Times are counted in ticks, so that a node that was itself
// suspended, and has unread input, does not consider all its peers dead.
type linkHealth struct {
	silence time.Duration // of the peer
	hung    bool          // the peer has not answered a ping in time
	wanted  bool          // a request is waiting for its reply
	mute    bool          // ... and we have been silent so long that the peer may consider us gone; see lull
}

// tick is to be called every tendEvery.
func (l *link) tick() linkHealth {
	heard := l.heard.Swap(false)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mute++
	if len(l.pending) <= l.pings || l.id != l.told {
		l.mute, l.told = 0, l.id
	}
	p := linkHealth{wanted: len(l.pending) > 0, mute: time.Duration(l.mute)*tendEvery >= pingAfter}
	if heard {
		l.quiet, l.asked = 0, 0
		return p
	}
	l.quiet++
	if l.pings > 0 || l.out.Full() { // a full queue has no room for a ping, and counts as one
		l.asked++
	}
	p.silence = time.Duration(l.quiet) * tendEvery
	p.hung = p.silence >= hungAfter && time.Duration(l.asked)*tendEvery >= hungAfter-pingAfter
	return p
}

// ping sends a ping unless one is outstanding. answered receives the reply and the time of sending.
func (l *link) ping(h wire.Header, answered func(f wire.Frame, sent time.Time)) {
	l.mu.Lock()
	awaited := l.pings > 0
	l.mu.Unlock()
	if !awaited {
		l.pingAgain(h, answered)
	}
}

// pingAgain sends a ping even if one is outstanding, as a keepalive for the peer.
func (l *link) pingAgain(h wire.Header, answered func(f wire.Frame, sent time.Time)) {
	l.mu.Lock()
	l.pings++
	l.mu.Unlock()
	sent := time.Now()
	c := call{done: func(f wire.Frame, err error) {
		l.pinged()
		if err == nil {
			answered(f, sent)
		}
	}}
	if err := l.send(&h, nil, c); err != nil {
		l.pinged()
	}
}

func (l *link) pinged() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pings--
}
