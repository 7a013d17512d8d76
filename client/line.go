package client

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// line is a connection to a node, or the way to one.
type line struct {
	peer    *peer
	link    atomic.Pointer[link]
	dialing chan struct{} // holds an element while somebody connects
	dialed  time.Time     // when somebody last did; who holds dialing owns it
	dialErr error         // what it came to; likewise
}

func newLine(p *peer) line { return line{peer: p, dialing: make(chan struct{}, 1)} }

// connect returns the connection, a new one if need be. Callers that find none wait for
// the first of them, and share its failure. An error means that nothing was sent.
func (n *line) connect(ctx context.Context, limit time.Time) (*link, error) {
	if l := n.link.Load(); l != nil && !l.broken() {
		return l, nil
	}
	p := n.peer
	asked := time.Now()
	ctx, cancel := context.WithDeadline(ctx, limit)
	defer cancel()
	select {
	case n.dialing <- struct{}{}:
		defer func() { <-n.dialing }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: connect to %s: %w", errUnsent, p.name, ctx.Err())
	}
	if l := n.link.Load(); l != nil && !l.broken() {
		return l, nil
	}
	if n.dialErr != nil && n.dialed.After(asked) {
		return nil, fmt.Errorf("%w: %w", errUnsent, n.dialErr)
	}
	nc, hello, err := p.client.dial(ctx, p.addr, p.client.clusterID(), p.id)
	n.dialed, n.dialErr = time.Now(), err
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnsent, err)
	}
	l := newLink(p.client, p, nc)
	l.traces = slices.Contains(hello.Caps, wire.CapTrace)
	l.queue.Batches = slices.Contains(hello.Caps, wire.CapBatch)
	l.spare.Batches = l.queue.Batches
	if !p.client.start(l) {
		_ = nc.Close()
		return nil, fmt.Errorf("%w: %w", errUnsent, ErrClosed)
	}
	n.link.Store(l)
	return l, nil
}

// errCredentials is no ErrUnauthenticated: that is final, and a new connection may succeed.
var errCredentials = errors.New("the connection's credentials are no longer valid")

// replace has further requests use a new connection, and ends l when it has its answers.
func (l *link) replace(why error) {
	l.peer.short.link.CompareAndSwap(l, nil)
	l.peer.long.link.CompareAndSwap(l, nil)
	l.retire(why)
}

// longBytes make a request long, or the answers to one, on the average of the last few.
const longBytes = 64 << 10

// lengths is how long the answers of queries are, by bucket. Buckets that share an entry
// are judged together, which does no harm but that some short answers are slower.
type lengths struct {
	seed    maphash.Seed
	average [256]atomic.Uint32
}

func (n *lengths) of(bucket string) *atomic.Uint32 {
	return &n.average[maphash.String(n.seed, bucket)%uint64(len(n.average))]
}

// note takes the length of one more answer. Of two at the same time one may be lost.
func (n *lengths) note(bucket string, length int) {
	a := n.of(bucket)
	have := a.Load()
	if next := uint32(int(have) + (length-int(have))/8); next != have {
		a.Store(next)
	}
}

// long reports whether r, or what will be its answer, is long.
func (c *Client) long(r *request) bool {
	if r.op == wire.OpQuery {
		return c.lengths.of(r.call.Bucket).Load() >= longBytes
	}
	return len(r.call.Body) >= longBytes
}

// heed notes what an answer to r says about the next ones.
func (c *Client) heed(r *request, a *answer) {
	if r.op == wire.OpQuery && a.err == nil && a.frame.Code == wire.OK {
		c.lengths.note(r.call.Bucket, len(a.frame.Body))
	}
}
