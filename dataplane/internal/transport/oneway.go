package transport

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Each node sends its requests over connections of its own, so a firewall can cut one direction alone. Both
// ends notice: one gets requests from a node that it cannot reach, and says so in its replies.

const (
	oneWayLikely = 100 * time.Millisecond // enough to choose leaders by: a mistake costs a hand-over
	oneWayAfter  = time.Second            // a shorter cut is not reported: a node has started or resumed
	oneWayFresh  = 3 * time.Second        // how long a request shows that its sender runs
)

// oneWay is the evidence that only one direction works between this node and another.
type oneWay struct {
	unreached   time.Time // since when its replies say that it cannot connect to this node; else zero
	first, last time.Time // its requests since it went down; else zero
}

func (w oneWay) onlyFrom(least time.Duration) bool {
	return w.last.Sub(w.first) >= least && time.Since(w.last) < oneWayFresh
}

func (w oneWay) onlyTo(least time.Duration) bool {
	return !w.unreached.IsZero() && time.Since(w.unreached) >= least
}

// IsOneWay reports whether only one direction works with node. It says so sooner than OneWay lists the node.
func (l *Liveness) IsOneWay(node ring.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.nodes[node]
	return e.onlyFrom(oneWayLikely) || e.onlyTo(oneWayLikely)
}

// Mutual reports whether node is worth a request and, as far as it has said, can connect to this one.
func (l *Liveness) Mutual(node ring.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.MaybeUp(node) && l.nodes[node].unreached.IsZero()
}

// OneWay lists, in no order, the nodes that only connect to this one, and those that only this one connects to.
func (l *Liveness) OneWay() (onlyFrom, onlyTo []ring.NodeID) {
	return l.list(func(e evidence) bool { return e.onlyFrom(oneWayAfter) }),
		l.list(func(e evidence) bool { return e.onlyTo(oneWayAfter) && !e.onlyFrom(oneWayAfter) })
}

// calledWhileDown notes a request of a node that this one cannot reach.
func (l *Liveness) calledWhileDown(node ring.NodeID) {
	now := time.Now()
	l.update(node, func(e *evidence) {
		if now.Sub(e.last) >= oneWayFresh {
			e.first = now
		}
		e.last = now
	})
}

// setUnreached notes that node has begun or ceased to say that it cannot connect to this one.
func (l *Liveness) setUnreached(node ring.NodeID, unreached bool) {
	l.update(node, func(e *evidence) {
		if e.unreached = (time.Time{}); unreached {
			e.unreached = time.Now()
		}
	})
}

// callerUnreachable reports whether this node cannot connect to the peer that has opened c, although it has had
// time to dial back.
func (c *conn) callerUnreachable() bool {
	live := c.server.cfg.Liveness
	if c.kind != wire.ConnPeer || live == nil || live.MaybeUp(c.from) || time.Since(c.opened) < redialWait {
		return false
	}
	live.calledWhileDown(c.from)
	return true
}

// noteUnreached passes on changes of what the peer's replies say. Only the reader calls it.
func (l *link) noteUnreached(unreached bool) {
	if unreached != l.unreached {
		l.unreached = unreached
		l.peer.own.liveness.setUnreached(l.peer.node, unreached)
	}
}
