package transport

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Liveness says which nodes are up, as far as this node can tell. Gossip and
// requests bring the evidence; requests weigh more, since they are what matters:
//
//	Failed                 down until Worked
//	Worked                 up, also while gossip has not heard of the node or still thinks it dead
//	GossipAlive(n, true)   up, unless Failed
//	GossipAlive(n, false)  down until Worked afresh or alive again
//	nothing heard          not up, but not down either: worth a try, see MaybeUp
//
// All methods may be called from any goroutine; none blocks.
type Liveness struct {
	self ring.NodeID
	up   atomic.Pointer[map[ring.NodeID]bool] // the nodes heard of, and whether they are up; never changed once stored
	met  atomic.Bool                          // another node has been up

	mu      sync.Mutex // held for a few instructions
	nodes   map[ring.NodeID]evidence
	changed chan struct{} // closed and replaced when up changes
}

// evidence is what is known of one node.
type evidence struct {
	alive   bool // according to the latest gossip
	request lastRequest
	changed time.Time // when the node last went up or down, or was first heard of
	oneWay
}

// lastRequest is what requests have shown of a node.
type lastRequest uint8

const (
	noRequest lastRequest = iota // none is noted, or gossip has called the node dead since one worked
	requestFailed
	requestWorked
)

func (e evidence) up() bool {
	if e.request == noRequest {
		return e.alive
	}
	return e.request == requestWorked
}

// NewLiveness returns the liveness as node self sees it: nobody but self is up.
func NewLiveness(self ring.NodeID) *Liveness {
	l := &Liveness{self: self, nodes: make(map[ring.NodeID]evidence), changed: make(chan struct{})}
	l.up.Store(&map[ring.NodeID]bool{self: true})
	return l
}

// Up reports whether node is up; this node always is.
func (l *Liveness) Up(node ring.NodeID) bool { return (*l.up.Load())[node] }

// Met reports whether any other node has ever been up.
func (l *Liveness) Met() bool { return l.met.Load() }

// MaybeUp reports whether node is worth a request: it is up, or nothing at all is
// known of it yet, as of one that has just joined.
func (l *Liveness) MaybeUp(node ring.NodeID) bool {
	up, heard := (*l.up.Load())[node]
	return up || !heard
}

// Seen reports whether any node reaches node, according to gossip's direct and indirect probes.
func (l *Liveness) Seen(node ring.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return node == l.self || l.nodes[node].alive
}

// DownFor returns for how long node has not been up; 0 if it is, or was never heard of.
func (l *Liveness) DownFor(node ring.NodeID) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.nodes[node]
	if e.up() || e.changed.IsZero() {
		return 0
	}
	return time.Since(e.changed)
}

// Down lists the nodes that were heard of and are not up, in no order.
func (l *Liveness) Down() []ring.NodeID { return l.list(func(e evidence) bool { return !e.up() }) }

// Unsure lists, in no order, the nodes that count as up only because of a request. Gossip would not report
// their failure, so they must be probed.
func (l *Liveness) Unsure() []ring.NodeID {
	return l.list(func(e evidence) bool { return e.up() && !e.alive })
}

func (l *Liveness) list(wanted func(evidence) bool) (nodes []ring.NodeID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for node, e := range l.nodes {
		if wanted(e) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// Failed notes that node could not be reached, or does not answer.
func (l *Liveness) Failed(node ring.NodeID) {
	l.update(node, func(e *evidence) { e.request = requestFailed })
}

// Worked notes that node has just answered. It costs nothing for a node that is up.
func (l *Liveness) Worked(node ring.NodeID) {
	if l.Up(node) {
		return
	}
	l.update(node, func(e *evidence) { e.request = requestWorked })
}

// GossipAlive notes what gossip says of node now.
func (l *Liveness) GossipAlive(node ring.NodeID, alive bool) {
	l.update(node, func(e *evidence) {
		e.alive = alive
		if !alive && e.request == requestWorked {
			e.request = noRequest
		}
	})
}

// Forget drops all that is known of node, which is no member any longer.
func (l *Liveness) Forget(node ring.NodeID) {
	l.update(node, func(e *evidence) { *e = evidence{} })
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.nodes, node)
	up := maps.Clone(*l.up.Load())
	delete(up, node)
	l.up.Store(&up)
}

// Changed returns a channel that is closed when the set of nodes that are up next changes. Call
// it before Up, so that no change is missed.
func (l *Liveness) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

func (l *Liveness) update(node ring.NodeID, note func(*evidence)) {
	if node == l.self {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.nodes[node]
	was, heard := (*l.up.Load())[node]
	note(&e)
	if e.up() {
		e.first = time.Time{}
		e.last = time.Time{}
	}
	isNews := e.up() != was || !heard
	if isNews {
		e.changed = time.Now()
	}
	l.nodes[node] = e
	if !isNews {
		return
	}
	up := maps.Clone(*l.up.Load())
	up[node] = e.up()
	if up[node] {
		l.met.Store(true)
	}
	l.up.Store(&up)
	if e.up() != was {
		close(l.changed)
		l.changed = make(chan struct{})
	}
}

// Each node sends its requests over connections of its own, so a firewall can block one direction alone. Both
// ends notice: one gets requests from a node that it cannot reach, and says so in its replies.

// These begin after the time to dial back, which follows the round trip; see callerUnreachable.
const (
	oneWayLikely = 100 * time.Millisecond // enough to choose leaders by: a mistake costs a hand-over
	oneWayAfter  = time.Second            // a shorter outage is not reported: a node has started or resumed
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
		e.unreached = time.Time{}
		if unreached {
			e.unreached = time.Now()
		}
	})
}

// callerUnreachable reports whether this node cannot connect to the peer that has opened c, although it has had
// time to dial back.
func (c *conn) callerUnreachable() bool {
	live := c.server.cfg.Liveness
	if c.kind != wire.ConnPeer || live == nil || live.MaybeUp(c.from) {
		return false
	}
	dialBack := roundtrip.Of(c.server.cfg.Identity.Network).WaitFor(c.from, redialWait, roundtrip.Call)
	if time.Since(c.opened) < dialBack {
		return false
	}
	live.calledWhileDown(c.from)
	return true
}

// noteUnreached passes on changes of what the peer's replies say. Only the reader calls it.
func (l *link) noteUnreached(unreached bool) {
	if unreached != l.unreached && !l.bypasses {
		l.unreached = unreached
		l.peer.own.liveness.setUnreached(l.peer.node, unreached)
	}
}
