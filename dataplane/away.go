package dataplane

import (
	"errors"
	"net"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A node that is not up may have returned unnoticed, so requests that need it wait briefly. They do not
// wait if the node is away: its host refuses our dials (no process), or accepts them without an answer (a
// hung process). In both cases its return is noticed at once, because a starting process introduces itself
// before it serves, and a resumed one answers the pending dial.

// awayAfter is how long a node must be absent to count as away. Until then requests wait, while fallbacks
// get ready.
const awayAfter = time.Second

// Absent returns how long a down node's host has been refusing dials or accepting them without an answer;
// 0 if it has not. It is safe for concurrent use and does not block.
func (p *Peers) Absent(node ring.NodeID) time.Duration {
	p.mu.RLock()
	x := p.peers[node]
	p.mu.RUnlock()
	if x == nil {
		return 0
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.link != nil || x.absent == 0 {
		return 0
	}
	return max(p.now()-x.absent, 1)
}

// away reports whether node is known to be away.
func (r *Router) away(node ring.NodeID) bool { return r.absent(node) >= awayAfter }

// dial connects, and records whether the node is absent. A dial that does not reach the host proves
// nothing; any reply from the node proves it present.
func (p *peer) dial() (net.Conn, wire.Hello, error) {
	taken := 0
	c, theirs, err := p.own.dial(p.own.ctx, p.node, wire.ConnPeer, func() {
		taken = 1
		p.mu.Lock()
		defer p.mu.Unlock()
		p.taken++
		p.notAnswered()
	})
	_, answered := errors.AsType[*wire.Error](err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken -= taken
	switch {
	case system.IsRefused(err):
		p.notAnswered()
	case err == nil, answered, taken == 0:
		p.absent = 0
	}
	return c, theirs, err
}

// notAnswered records that a dial was refused, or accepted but not answered yet. mu is held.
func (p *peer) notAnswered() {
	if p.absent == 0 {
		p.absent = max(p.own.now(), 1)
	}
}

// allReplicasDown reports whether every node that has a slot is away.
func (o *operation) allReplicasDown() bool {
	for i := range o.slots {
		if node := o.slots[i].Node; node == o.r.self || o.r.up(node) || !o.r.away(node) {
			return false
		}
	}
	return true
}

// ownerDownNoHints reports whether asking a fallback is pointless: the owner has been away long enough for
// any hint lease to be known, and there is none.
func (o *operation) ownerDownNoHints() bool {
	return o.op == wire.OpQuery && o.info.N == 1 && !o.noHop() && o.allReplicasDown() && !o.r.held(o.slots[0].Node, o.service, o.part)
}
