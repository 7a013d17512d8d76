package routing

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Bounds of what a node does for all its callers together.
const (
	maxOperations     = 32 << 10  // commands and queries under way, twice a peer's
	maxOperationBytes = 256 << 20 // of their keys and bodies
)

// load counts a node's operations in flight, from all listeners, and rejects those over its bounds. The
// bounds exceed those of any one vnode or peer, so a hung one cannot use them up.
type load struct {
	operations atomic.Int64
	bytes      atomic.Int64 // of their keys and bodies
}

// UnderWay tells how many operations this node coordinates now, and the bytes of their keys and bodies.
func (r *Router) UnderWay() (operations, bytes int64) {
	return r.load.operations.Load(), r.load.bytes.Load()
}

// take admits an operation, or refuses it.
func (l *load) take(c *wire.Call) *wire.Error {
	size := callSize(c)
	operations, bytes := l.operations.Add(1), l.bytes.Add(size)
	switch {
	case operations > maxOperations:
		l.give(c)
		return wire.Errorf(wire.Overload, "%d requests are under way at this node", maxOperations)
	case bytes > maxOperationBytes && bytes > size: // a single operation is admitted whatever its size
		l.give(c)
		return wire.Errorf(wire.Overload, "requests of %d bytes are under way at this node", bytes-size)
	}
	return nil
}

// give releases what take counted.
func (l *load) give(c *wire.Call) {
	l.operations.Add(-1)
	l.bytes.Add(-callSize(c))
}

func callSize(c *wire.Call) int64 { return int64(len(c.Bucket) + len(c.Key) + len(c.Body)) }
