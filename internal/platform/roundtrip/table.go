package roundtrip

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Table holds a node's round trips to its peers; the transport feeds it. The zero value is ready, and safe for
// concurrent use. A nil Table can be read, and gives every wait its floor.
type Table struct {
	// Queue is the commands that wait for room on these links, or in a commit log.
	Queue backlog.Queue
	disk  backlog.Disk // see OwnDisk

	farthest, median atomic.Int64

	mu    sync.RWMutex
	peers map[ring.NodeID]*Estimate
	flows map[ring.NodeID]*Flow
}

// Source is an optional interface of the values by which a part reaches other nodes, such as its dialer.
type Source interface{ RoundTrips() *Table }

// Of returns the Table of a Source, and nil for any other value.
func Of(value any) *Table {
	if s, ok := value.(Source); ok {
		return s.RoundTrips()
	}
	return nil
}

// Note adds a sample for node; see [Estimate.Note].
func (t *Table) Note(node ring.NodeID, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers == nil {
		t.peers = make(map[ring.NodeID]*Estimate)
	}
	if t.peers[node] == nil {
		t.peers[node] = new(Estimate)
	}
	t.peers[node].Note(took)
	t.summarize()
}

// Forget drops the nodes that are gone from the cluster.
func (t *Table) Forget(gone func(ring.NodeID) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.peers, func(node ring.NodeID, _ *Estimate) bool { return gone(node) })
	t.summarize()
}

// summarize needs mu.
func (t *Table) summarize() {
	trips := make([]time.Duration, 1, 16) // this node's own is 0
	for _, e := range t.peers {
		trips = append(trips, e.Get())
	}
	slices.Sort(trips)
	t.farthest.Store(int64(trips[len(trips)-1]))
	t.median.Store(int64(trips[len(trips)/2]))
}

// To returns the round trip to node; 0 if it has never answered, or is this node.
func (t *Table) To(node ring.NodeID) time.Duration {
	if t == nil {
		return 0
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	if e := t.peers[node]; e != nil {
		return e.Get()
	}
	return 0
}

// Farthest returns the longest round trip to any peer, up or down.
func (t *Table) Farthest() time.Duration {
	if t == nil {
		return 0
	}
	return time.Duration(t.farthest.Load())
}

// Wait returns the time of so many round trips to the farthest peer, or floor if that is longer. It is for work that
// may involve any node.
func (t *Table) Wait(floor time.Duration, trips int) time.Duration {
	return max(floor, time.Duration(trips)*t.Farthest())
}

// WaitFor is Wait for work that involves only node.
func (t *Table) WaitFor(node ring.NodeID, floor time.Duration, trips int) time.Duration {
	return max(floor, time.Duration(trips)*t.To(node))
}

// WaitMajority is Wait for work that the nearer half of the peers can finish.
func (t *Table) WaitMajority(floor time.Duration, trips int) time.Duration {
	if t == nil {
		return floor
	}
	return max(floor, time.Duration(int64(trips)*t.median.Load()))
}

// SetFlow notes the Flow of a new connection to node, or nil when that has ended.
func (t *Table) SetFlow(node ring.NodeID, f *Flow) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f == nil {
		delete(t.flows, node)
		return
	}
	if t.flows == nil {
		t.flows = make(map[ring.NodeID]*Flow)
	}
	t.flows[node] = f
}

// Flow returns that of the connection to node; nil if there is none.
func (t *Table) Flow(node ring.NodeID) *Flow {
	if t == nil {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.flows[node]
}

// Window returns that of the connection to node; nil if there is none.
func (t *Table) Window(node ring.NodeID) *backlog.Window {
	if f := t.Flow(node); f != nil {
		return &f.Window
	}
	return nil
}

// Refusal returns the message for the caller of a write that was refused because w is too full.
func (t *Table) Refusal(w *backlog.Window) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	link := "a link"
	for node, f := range t.flows {
		if &f.Window == w {
			link = "the link to node " + string(node)
		}
	}
	return link + " cannot keep up with the writes, so this one was not run: try again later, and write more slowly"
}

// Refusing returns the nodes whose links have had a write refused within that time.
func (t *Table) Refusing(within time.Duration) (nodes []ring.NodeID) {
	if t == nil {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for node, f := range t.flows {
		if f.RefusedWithin(within) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}
