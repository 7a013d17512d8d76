package roundtrip

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Table holds a node's round trips to its peers; the transport feeds it. The zero value is ready, and safe for
// concurrent use. A nil Table can be read, and gives every wait its floor.
type Table struct {
	farthest atomic.Int64

	mu    sync.RWMutex
	peers map[ring.NodeID]*Estimate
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
	t.findFarthest()
}

// Forget drops the nodes that are gone from the cluster.
func (t *Table) Forget(gone func(ring.NodeID) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.peers, func(node ring.NodeID, _ *Estimate) bool { return gone(node) })
	t.findFarthest()
}

// findFarthest needs mu.
func (t *Table) findFarthest() {
	var farthest time.Duration
	for _, e := range t.peers {
		farthest = max(farthest, e.Get())
	}
	t.farthest.Store(int64(farthest))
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
