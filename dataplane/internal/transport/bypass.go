package transport

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	longRequest  = backlog.Small // bytes of a request that makes later ones wait
	shortRequest = 8 << 10       // bytes of a request that may pass a long one

	bypassRedial = time.Second // between the end of a bypass's connection, or a failed dial, and the next dial
)

// bypass is a second connection to a distant peer, on which short requests pass long ones.
//
// Between regions, a value of 1 MB takes seconds on a connection, since TCP needs many round trips to open its window. All
// that is behind it waits, also the heartbeats that confirm reads. Reordering the node's own queue cannot help, because the
// bytes are in the kernel by then. So while a long request is under way on the peer's first connection, short ones take this
// one. It is dialled ahead of need, or the requests of the next few round trips would still queue.
//
// The long requests stay on the first connection, because its roundtrip.Flow decides which commands wait and which entries
// are kept back. That connection also is the only one that says whether the peer is up, and how far away it is.
//
// A write does not pass one of its own partition that is held up. No guarantee rests on that order. But a follower refuses an
// append that comes early, and its leader then sends all again, the long value too. And the commands of a key, which wait for
// a full link in their order, should not change it on the way.
//
// A bypass serves one first connection, and retires when that ends or the peer is no longer distant. It then takes no more
// requests, and closes when it has all its replies. Closing at once would leave their callers in doubt, although the peer may
// be stopping in good order, and would let them retry a write that is still on its way.
type bypass struct {
	first  *link
	ctx    context.Context // done when the bypass is retired
	retire context.CancelFunc

	mu     sync.Mutex // held for a few instructions
	second *link      // nil while there is no connection
	// These are positions in the flow of first.
	long   int64              // the end of the last long request
	heldUp map[sequence]int64 // the end of each sequence's last write that is not short, or is behind a long request
	last   int64              // the highest in heldUp
}

// sequence stands for the writes that keep their order: those of one kind to one partition.
type sequence struct {
	op        wire.Op
	service   uint32
	partition uint16
}

// sequenceOf returns the sequence of a request. Reads, heartbeats and votes have none.
func sequenceOf(h *wire.Header, body []byte) (_ sequence, ordered bool) {
	appends := h.Op == wire.OpConsensus && hasEntries(body)
	ordered = appends || h.Op == wire.OpCommand || h.Op == wire.OpEffect
	return sequence{h.Op, h.Service, h.Partition}, ordered
}

// hasEntries skips the fixed part of an encoded consensus.Request: three bytes and five uvarints. The entries are all that follows.
func hasEntries(request []byte) bool {
	rest := request[min(3, len(request)):]
	for range 5 {
		_, width := binary.Uvarint(rest)
		rest = rest[max(width, 0):]
	}
	return len(rest) > 0
}

// send is link.send on the connection that suits the request.
func (b *bypass) send(h *wire.Header, body []byte, c call) *wire.Error {
	if second := b.passing(h, body); second != nil {
		refusal := second.send(h, body, c)
		if refusal == nil {
			return nil
		}
	}
	refusal := b.first.send(h, body, c)
	if refusal == nil {
		b.noteQueued(h, body)
	}
	return refusal
}

// passing returns the second connection if a request should take it, and else nil.
func (b *bypass) passing(h *wire.Header, body []byte) *link {
	b.mu.Lock()
	defer b.mu.Unlock()
	flow := &b.first.flow
	if flow.HasArrived(b.long) || len(body) > shortRequest {
		return nil
	}
	if writes, ordered := sequenceOf(h, body); ordered && !flow.HasArrived(b.heldUp[writes]) {
		return nil
	}
	if b.second == nil || b.ctx.Err() != nil || !b.second.flow.HasRoom() {
		return nil
	}
	return b.second
}

// noteQueued follows each request that is queued on the first connection.
func (b *bypass) noteQueued(h *wire.Header, body []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	end, arrived := b.first.flow.Positions()
	if len(body) >= longRequest {
		b.long = end
	}
	if len(body) <= shortRequest && b.long <= arrived {
		return
	}
	writes, ordered := sequenceOf(h, body)
	if !ordered {
		return
	}
	if b.last <= arrived {
		clear(b.heldUp)
	}
	b.heldUp[writes] = end
	b.last = end
}

// startBypass gives the connection first a bypass, unless the peer still has one.
func (p *peer) startBypass(first *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link != first || p.bypass != nil {
		return
	}
	b := &bypass{first: first, heldUp: make(map[sequence]int64)}
	b.ctx, b.retire = context.WithCancel(p.own.ctx)
	started := p.own.goroutines.Go(func() { p.runBypass(b) })
	if !started {
		b.retire()
		return
	}
	p.bypass = b
}

// runBypass keeps b connected until it is retired, on a goroutine of the Peers.
func (p *peer) runBypass(b *bypass) {
	for b.ctx.Err() == nil {
		err := b.connect()
		p.own.cfg.Logger.Debug("no second connection for short requests", "peer", p.node, "err", err)
		system.Sleep(b.ctx, bypassRedial)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bypass = nil
}

// connect dials and serves one connection, and returns why there is none any more.
func (b *bypass) connect() error {
	p := b.first.peer
	began := time.Now()
	c, theirs, err := p.own.dial(b.ctx, p.node, wire.ConnPeer, func() {})
	if err != nil {
		return err
	}
	l := newLink(p, c, theirs.Caps)
	l.bypasses = true
	l.latency.Note(time.Since(began))
	b.setSecond(l)
	if b.ctx.Err() != nil {
		l.close(net.ErrClosed) // stop may have come before there was a link to close
	}
	err = l.run()
	b.setSecond(nil)
	l.fail(err)
	return err
}

func (b *bypass) setSecond(l *link) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.second = l
}

func (b *bypass) connection() *link {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.second
}

// tick is link.tick for the second connection. It closes that of a retired bypass once only pings are unanswered.
func (b *bypass) tick(now, trip time.Duration, idlePings *int) {
	l := b.connection()
	if l == nil {
		return
	}
	if b.ctx.Err() != nil && l.isIdle() {
		l.close(net.ErrClosed)
		return
	}
	l.tick(now, trip, idlePings)
}

// stop retires b, and closes its connection at once.
func (b *bypass) stop() {
	b.retire()
	if l := b.connection(); l != nil {
		l.close(net.ErrClosed)
	}
}
