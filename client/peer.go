package client

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// peer is a node that the client may ask. It outlives rings and connections.
//
// Long values use a second connection, dialled on demand, to avoid head-of-line blocking of short replies.
type peer struct {
	client *Client
	id     ring.NodeID
	name   string
	addr   string
	rank   uint32 // random; the lowest is preferred, see Client.first

	short line
	long  line // for the requests that Client.long selects

	trip atomic.Int64 // nanoseconds that a ping takes, the shorter of the last two; 0 if that is not known

	isolated atomic.Int32 // ticks for which other replicas are preferred, because it has reached no majority

	down     atomic.Bool // it failed: asked only if no other is left, until a probe or a request is answered
	mu       sync.Mutex  // held to count a failure or success
	failures int         // in a row
	probeAt  time.Time   // if down
	probing  bool
	last     time.Duration // the last ping's round-trip time; 0 if unknown
}

func newPeer(c *Client, id ring.NodeID, name, addr string) *peer {
	p := &peer{client: c, id: id, name: name, addr: addr, rank: rand.Uint32()}
	p.short = newLine(p)
	p.long = newLine(p)
	return p
}

// line returns the line for long or for short values.
func (p *peer) line(long bool) *line {
	if long {
		return &p.long
	}
	return &p.short
}

// ask sends a request without a body over the shared connection, which it opens if need be.
func (p *peer) ask(h wire.Header, timeout time.Duration) answer {
	ctx := p.client.ctx
	limit := time.Now().Add(timeout)
	l, err := p.short.connect(ctx, limit)
	if err != nil {
		return answer{err: err}
	}
	h.Kind = wire.KindRequest
	h.SetTimeout(timeout)
	return l.roundTrip(ctx, &h, nil, time.Now(), time.Until(limit), nil)
}

// connected reports whether there is a connection that works, as far as is known.
func (p *peer) connected() bool { return p.short.open() != nil }

// retire closes the open connections with err, once their pending requests are answered.
func (p *peer) retire(err error) {
	for _, n := range []*line{&p.short, &p.long} {
		if l := n.link.Load(); l != nil {
			l.retire(err)
		}
	}
}

// failed notes that the node did not answer.
func (p *peer) failed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probeAt = time.Now().Add(system.Backoff{First: probeFirst, Limit: probeMost}.Delay(p.failures))
	p.failures++
	p.down.Store(true)
}

// answered notes that the node is well.
func (p *peer) answered() {
	if p.usable() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = 0
	p.down.Store(false)
}

// leadMost is the number of requests in flight from which Client.first stops preferring a node:
// as many as a node handles in one batch.
const leadMost = 128

// takesMore reports whether the node is connected and below leadMost.
func (p *peer) takesMore() bool {
	l := p.short.link.Load()
	return l != nil && len(l.slots) < leadMost
}

// usable reports whether the node may be asked before those that failed lately.
func (p *peer) usable() bool { return !p.down.Load() }

// probeDue reports whether it is time to see if the node is back; the caller probes it
// then, and must call probed.
func (p *peer) probeDue(now time.Time) bool {
	if p.usable() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	due := p.down.Load() && !p.probing && now.After(p.probeAt)
	p.probing = p.probing || due
	return due
}

func (p *peer) probed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probing = false
}

// measured takes note of how long a ping took.
func (p *peer) measured(trip time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	trip = max(trip, 1)
	if p.last == 0 {
		p.last = trip
	}
	p.trip.Store(int64(min(p.last, trip)))
	p.last = trip
}

// unmeasured forgets the round-trip time, when a connection has ended.
func (p *peer) unmeasured() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = 0
	p.trip.Store(0)
}
