package transport

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// peer manages the connection to one other node.
//
//	idle ─Send or probe→ dialling ─hello→ linked ─connection broke, or silent for long→ idle
//	dialling ─refused→ idle, and no dial before retryAt
//
// Probes dial again while a dial hangs, so that a node is used as soon as it can be reached: the
// first connection wins.
type peer struct {
	node ring.NodeID
	own  *Peers

	mu       sync.Mutex    // held to look and to queue, never while dialling or calling done
	link     *link         // nil unless linked
	bypass   *bypass       // nil unless the node is distant; it may be a retired one of an earlier link
	dials    int           // dials in progress
	accepted int           // dials that the remote kernel has accepted
	fresh    bool          // the node was up when the newest dial began
	retryAt  time.Duration // no dial before, on the Peers' clock
	lost     error         // why there is no link, if there was a dial
	absent   time.Duration // since when all dials were refused or left unanswered, on the Peers' clock; else 0
	waiting  []waitingCall // until a dial ends
	bytes    int           // bytes in the bodies of the waiting calls
}

// waitingCall is a request that waits for the connection.
type waitingCall struct {
	call
	h    wire.Header
	body []byte
}

// send queues the request on the link, or until there is one. An error means that
// done has not been, and will not be, called.
func (p *peer) send(h *wire.Header, body []byte, c call) *wire.Error {
	p.mu.Lock()
	if l := p.link; l != nil {
		b := p.bypass
		p.mu.Unlock()
		if b != nil && b.first == l {
			return b.send(h, body, c)
		}
		return l.send(h, body, c)
	}
	defer p.mu.Unlock()
	if p.dials == 0 || p.cameUp() {
		if err := p.startDial(); err != nil {
			return wire.Errorf(wire.Unavailable, "node %s cannot be reached: %v", p.node, err)
		}
	}
	if len(p.waiting) >= p.own.cfg.MaxInFlight || p.bytes >= maxPeerQueued {
		return wire.Errorf(wire.Overload, "%d requests wait for a connection to node %s: retry later, and check that it is up", len(p.waiting), p.node)
	}
	p.waiting = append(p.waiting, waitingCall{c, *h, body})
	p.bytes += len(body)
	return nil
}

// startDial starts a dial, unless it is before retryAt and the node has not come up since the
// last one. mu is held.
func (p *peer) startDial() error {
	now := p.own.now()
	if now < p.retryAt && !p.cameUp() {
		return p.lost
	}
	if !p.own.goroutines.Go(func() { p.connect(true) }) {
		return net.ErrClosed
	}
	p.dials++
	p.fresh = p.own.liveness.Up(p.node)
	p.retryAt = now + redialWait
	return nil
}

// cameUp reports whether the node has come up since the newest dial began. A failure of that
// dial then proves nothing: it may time out in the accept backlog of a resumed node. mu is held.
func (p *peer) cameUp() bool { return !p.fresh && p.own.liveness.Up(p.node) }

// connect dials and serves one connection, on a goroutine of the Peers. If no one needs the
// connection, a failed dial does not mark the node down.
func (p *peer) connect(needed bool) {
	wasUp := p.own.liveness.Up(p.node)
	began := time.Now()
	c, theirs, err := p.dial()
	if err != nil {
		for _, w := range p.dialFailed(err, needed, wasUp) {
			w.done(wire.Frame{}, wire.Errorf(wire.Unavailable, "node %s cannot be reached: %v", p.node, err))
		}
		return
	}
	l := newLink(p, c, theirs.Caps)
	l.latency.Note(time.Since(began))
	p.own.trips.Note(p.node, time.Since(began))
	unsent, first := p.linkUp(l)
	if first && p.own.cfg.Clocks != nil {
		l.ping(false) // a node that starts waits for the time
	}
	for _, w := range unsent {
		w.done(wire.Frame{}, wire.Errorf(wire.Overload, "too many requests were waiting for a connection to node %s", p.node))
	}
	if !first {
		_ = c.Close()
		return
	}
	if p.own.ctx.Err() != nil {
		l.close(net.ErrClosed) // Close may have come before there was a link to close
	}
	err = l.run()
	p.unlink(err)
	l.fail(err)
}

// linkUp makes l the connection, unless there is one, and sends what waited for it, in
// order; it returns what does not fit.
func (p *peer) linkUp(l *link) (unsent []waitingCall, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dials--
	if p.link != nil {
		return nil, false
	}
	p.own.liveness.Worked(p.node)
	for i := range p.waiting {
		if w := &p.waiting[i]; l.send(&w.h, w.body, w.call) != nil {
			unsent = append(unsent, *w)
		}
	}
	p.waiting = nil
	p.bytes = 0
	p.link = l
	p.own.trips.SetFlow(p.node, &l.flow)
	return unsent, true
}

// dialFailed handles a failed dial, and returns the waiting calls that fail with it. The node is
// marked failed if the dial was needed, there is still no connection, and the node has not come
// up meanwhile.
func (p *peer) dialFailed(cause error, needed, wasUp bool) (waiting []waitingCall) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dials--
	if p.link != nil || !needed && len(p.waiting) == 0 {
		return nil
	}
	switch since := !wasUp && p.own.liveness.Up(p.node); {
	case since && (p.dials > 0 || p.cameUp() && p.startDial() == nil):
		return nil
	case !since:
		p.own.broke(p.node, cause)
	}
	waiting = p.waiting
	p.waiting = nil
	p.bytes = 0
	p.lost = cause
	return waiting
}

// unlink notes that the connection is gone, and marks the node failed.
func (p *peer) unlink(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.link = nil
	if p.bypass != nil {
		p.bypass.retire()
	}
	p.own.trips.SetFlow(p.node, nil)
	p.lost = cause
	p.own.broke(p.node, cause)
}

// probe pings a peer that is not up, or dials if there is no connection. It does not dial while
// an accepted dial will last until the next probe, because dials pile up in a suspended node's
// backlog and delay the newest.
func (p *peer) probe() {
	p.mu.Lock()
	l := p.link
	if l == nil && (p.accepted == 0 || p.own.now() >= p.retryAt+p.own.cfg.DialTimeout-2*redialWait) {
		_ = p.startDial() // too soon, or closed: the next probe tries again
	}
	p.mu.Unlock()
	if l != nil {
		l.ping(false)
	}
}

// dialNow dials a peer that has just connected to this node, ignoring retryAt.
func (p *peer) dialNow() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link == nil {
		p.retryAt = 0
		_ = p.startDial() // fails only after Close
	}
}

// redial dials a peer that came up while a dial was pending, so requests need not wait for that dial.
func (p *peer) redial() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link == nil && p.dials > 0 && p.cameUp() {
		_ = p.startDial()
	}
}

// sampleClock samples the peer's clock. If a dial made only for that fails, the node is not marked down.
func (p *peer) sampleClock() {
	p.mu.Lock()
	l := p.link
	if l == nil && p.dials == 0 && p.own.goroutines.Go(func() { p.connect(false) }) {
		p.dials++
	}
	p.mu.Unlock()
	if l != nil {
		l.ping(false)
	}
}

// expireWaiting takes the waiting calls whose deadline has passed. mu is held.
func (p *peer) expireWaiting(now time.Duration) (late []waitingCall) {
	p.waiting = slices.DeleteFunc(p.waiting, func(w waitingCall) bool {
		expired := w.deadline != 0 && w.deadline <= now
		if expired {
			late = append(late, w)
			p.bytes -= len(w.body)
		}
		return expired
	})
	return late
}

// stop closes the connections that there are.
func (p *peer) stop() {
	p.mu.Lock()
	l, b := p.link, p.bypass
	p.mu.Unlock()
	if b != nil {
		b.stop()
	}
	if l != nil {
		l.close(net.ErrClosed)
	}
}
