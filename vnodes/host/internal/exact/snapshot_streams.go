package exact

import (
	"context"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// TCP's slow start makes a new connection slow for many round trips, which matters between distant nodes. So large
// snapshots from one leader reuse a few streams, which stay open while any snapshot waits for one.

const (
	leaderStreams = 4  // the most streams to one node, and also to all nodes nearer than distantTrip together
	maxStreams    = 16 // the most streams to all distant nodes together
	distantTrip   = 10 * time.Millisecond
)

// streamPools has the streams to each leader. The zero value is ready for use.
type streamPools struct {
	mu     sync.Mutex // guards byNode, and the users of each pool
	byNode map[ring.NodeID]*streamPool
}

type streamPool struct {
	users int
	free  chan *transfer.Pipe // the idle streams; a nil element is the right to open one
}

// enter returns the pool of a node. leave must follow.
func (ps *streamPools) enter(node ring.NodeID) *streamPool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byNode == nil {
		ps.byNode = make(map[ring.NodeID]*streamPool)
	}
	pool := ps.byNode[node]
	if pool == nil {
		pool = &streamPool{free: make(chan *transfer.Pipe, leaderStreams)}
		for range leaderStreams {
			pool.free <- nil
		}
		ps.byNode[node] = pool
	}
	pool.users++
	return pool
}

// leave closes the streams to a node after their last user.
func (ps *streamPools) leave(node ring.NodeID) {
	ps.mu.Lock()
	pool := ps.byNode[node]
	pool.users--
	if pool.users > 0 {
		ps.mu.Unlock()
		return
	}
	delete(ps.byNode, node)
	ps.mu.Unlock()
	for range leaderStreams {
		if p := <-pool.free; p != nil {
			p.Close()
		}
	}
}

// streamSnapshot fetches a snapshot from node over a pooled stream, and returns its position in the log.
func (g *group) streamSnapshot(ctx context.Context, node ring.NodeID, gen uint64, ask barrierAsk) (b barrier, err error) {
	pool := g.set.pools.enter(node)
	defer g.set.pools.leave(node)
	var p *transfer.Pipe
	select {
	case p = <-pool.free:
		defer func() { pool.free <- p }()
	case <-ctx.Done():
		return b, ctx.Err()
	}
	weight := int64(maxStreams / leaderStreams)
	if g.Config.RoundTrips.To(node) >= distantTrip {
		weight = 1
	}
	if err := g.set.streams.Acquire(ctx, weight); err != nil {
		return b, err
	}
	defer g.set.streams.Release(weight)
	if p == nil {
		p, err = transfer.Dial(ctx, g.Env, node, wire.OpBarrier, g.v.ID.Partition, ring.Gen(gen))
	} else {
		p.Reuse(ctx, g.Env, g.v.ID.Partition, ring.Gen(gen))
	}
	if err != nil {
		return b, err
	}
	b, err = g.askOn(ctx, p, ask)
	open := p.Keep()
	if err != nil || !open || !b.Reusable {
		p.Close()
		p = nil
	}
	return b, err
}

// askOn sends ask on the stream p, stores any records that the leader sends, and returns the leader's position in the
// log.
func (g *group) askOn(ctx context.Context, p *transfer.Pipe, ask barrierAsk) (b barrier, err error) {
	_, err = p.AskJSON(ask, &b, barrierTimeout)
	if err != nil || !ask.Records {
		return b, err
	}
	_, err = p.Receive(func(chunk *wire.Frame, writes []storage.Write) error {
		return g.mergeChunk(ctx, len(chunk.Body), writes)
	})
	return b, err
}

// ServeBarrier answers each OpBarrier on a stream, until the other node closes that.
func (gs *Groups) ServeBarrier(ctx context.Context, in *transfer.Inbound) error {
	for {
		if err := gs.serveBarrier(ctx, in); err != nil {
			return err
		}
		next, more := in.Next()
		if !more {
			return nil
		}
		if next.Op != wire.OpBarrier || int(next.Partition) >= gs.Rings.Ring().Q() {
			return wire.Errorf(wire.BadRequest, "operation %d for partition %d on a stream of barriers", next.Op, next.Partition)
		}
		in.First = next
	}
}
