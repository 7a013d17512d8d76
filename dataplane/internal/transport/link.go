package transport

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/platform/outbox"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/tracing"
)

// call is one request that this node has sent, or will send when it is connected.
type call struct {
	done     func(wire.Frame, error)
	deadline time.Duration // on the Peers' clock; 0 for none
	writes   uint64        // Outbox.Writes when the call was queued
	read     bool          // an OpRead or OpQuery
	end      int64         // its position in the link's flow
	patient  bool          // see timedFromArrival
}

// timedFromArrival reports whether the timeout of a request leaves out its time in transit. The messages of a log are valid
// however late they come, and one that has timed out would be sent again behind itself.
func timedFromArrival(op wire.Op) bool { return op == wire.OpConsensus }

// lingerFrom is the number of reads in flight to a peer from which further reads stay queued
// until a reply arrives. They then share one system call and one wakeup, in each direction.
const lingerFrom = 4

// link is a live outbound connection to a peer. The goroutine that removes an entry from pending calls its
// done, so done runs exactly once.
type link struct {
	peer      *peer
	c         net.Conn
	out       *outbox.Outbox
	traces    tracing.Peer
	digests   bool        // the peer supports digest reads
	bypasses  bool        // it is the second connection to the peer, and says nothing about that node
	unreached bool        // as the peer's last reply said; reader only
	heard     atomic.Bool // the peer has sent or read something since the last tick
	ticks     linkTicks
	latency   outbox.Latency
	flow      roundtrip.Flow
	received  atomic.Int64 // bytes

	mu      sync.Mutex // held for a few instructions, never while done is called
	id      uint64     // the last request's
	pending map[uint64]call
	awaits  map[uint64]func(wire.Frame, error) // see await.go
	reads   int                                // pending reads
	pings   int                                // pending pings
	trips   trips
	closed  bool
	why     error // why this side ended the connection, if it did
}

func newLink(p *peer, c net.Conn, caps []string) *link {
	cfg := &p.own.cfg
	l := &link{peer: p, c: c, pending: make(map[uint64]call), traces: tracing.PeerOf(caps), digests: slices.Contains(caps, wire.CapDigest)}
	l.awaits = map[uint64]func(wire.Frame, error){}
	l.out = outbox.New(c, outbox.Config{Cork: cfg.Cork, Caps: caps, Off: cfg.Off, Limit: maxPeerQueued, Progress: &l.heard})
	return l
}

// send queues a request. If it returns an error the request surely does not run
// and done has not been, and will not be, called.
func (l *link) send(h *wire.Header, body []byte, c call) *wire.Error {
	if h.Op == wire.OpRead && h.Flags&wire.FlagDigest != 0 && !l.digests {
		return wire.Errorf(wire.Unavailable, "node %s has restarted with another release since the request was prepared: send it again", l.peer.node)
	}
	h.Trace = l.traces.Readable(h.Trace)
	if h.Op == wire.OpCommand {
		body = l.withLatency(body)
	}
	if h.Op == wire.OpEffect && h.TimeoutMS > 0 && !l.flow.HasRoom() && l.flow.Delay(0) > h.Timeout() { // it becomes a hint, and the queue stays short
		return wire.Errorf(wire.Overload, "the link to node %s is too full for the write to arrive in time", l.peer.node)
	}
	if l.out.Full() {
		return l.queueFull()
	}
	c.end = l.flow.Queue(wire.HeaderSize + len(body))
	c.patient = timedFromArrival(h.Op)
	linger, refusal := l.add(h, c)
	if refusal != nil {
		return refusal
	}
	err := l.out.Offer(h, body, linger)
	if err == nil {
		l.probe()
		return nil
	}
	if _, mine := l.remove(h.ID); !mine {
		return nil // already removed, and done was called
	}
	if err == outbox.ErrFull {
		return l.queueFull()
	}
	return wire.Errorf(wire.Unavailable, "the connection to node %s broke", l.peer.node)
}

func (l *link) queueFull() *wire.Error {
	return wire.Errorf(wire.Overload, "%d bytes wait to be sent to node %s, so that node or the link to it is too slow: retry later", maxPeerQueued, l.peer.node)
}

// add makes c pending under a new id, which it puts into h.
func (l *link) add(h *wire.Header, c call) (linger bool, refusal *wire.Error) {
	cfg := &l.peer.own.cfg
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return false, wire.Errorf(wire.Unavailable, "the connection to node %s broke", l.peer.node)
	case len(l.pending) >= cfg.MaxInFlight:
		return false, wire.Errorf(wire.Overload, "%d requests are under way to node %s, which is the limit: retry later", cfg.MaxInFlight, l.peer.node)
	}
	l.id++
	h.ID = l.id
	c.writes = l.out.Writes()
	c.read = h.Op == wire.OpRead || h.Op == wire.OpQuery
	l.pending[h.ID] = c
	if c.read {
		l.reads++
	}
	return c.read && l.reads > lingerFrom && !cfg.Off.Has(fastpath.Linger), nil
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

// isIdle reports whether all requests but pings have ended.
func (l *link) isIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) <= l.pings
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
		l.received.Add(int64(n))
		if !l.bypasses {
			l.peer.own.liveness.Worked(l.peer.node)
		}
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
		l.peer.own.cfg.SawEpoch(l.peer.node, f.Epoch)
		l.noteUnreached(f.Flags&wire.FlagUnreached != 0)
		if c, ok := l.remove(f.ID); ok { // else its deadline has passed
			l.flow.Arrive(c.end)
			c.done(f, nil)
		} else if done := l.takeAwait(f.ID); done != nil {
			done(f, nil)
		}
	}
}

// fail ends every pending call: those that may have been written with Maybe.
func (l *link) fail(cause error) {
	l.mu.Lock()
	l.closed = true
	pending, awaits := l.pending, l.awaits
	l.pending, l.awaits = nil, nil
	l.mu.Unlock()
	writes := l.out.Writes()
	maybe := wire.Errorf(wire.Maybe, "the connection to node %s broke: %v", l.peer.node, cause)
	unsent := wire.Errorf(wire.Unavailable, "the connection to node %s ended before the request was accepted: %v", l.peer.node, cause)
	for _, c := range pending {
		if c.writes == writes || errors.Is(cause, errGoAway) {
			c.done(wire.Frame{}, unsent)
		} else {
			c.done(wire.Frame{}, maybe)
		}
	}
	for _, done := range awaits {
		done(wire.Frame{}, maybe)
	}
}

// expire ends the calls whose deadline has passed. It is called once a tick.
func (l *link) expire(now time.Duration) {
	l.mu.Lock()
	var late []call
	for id, c := range l.pending {
		switch {
		case c.deadline == 0:
		case c.patient && !l.flow.HasArrived(c.end):
			c.deadline = max(c.deadline, now) + tickEvery
			l.pending[id] = c
		case c.deadline <= now:
			late = append(late, c)
			delete(l.pending, id)
			if c.read {
				l.reads--
			}
		}
	}
	l.mu.Unlock()
	for _, c := range late {
		c.done(wire.Frame{}, wire.Errorf(wire.Deadline, "node %s has not answered in time", l.peer.node))
	}
}
