package client

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
)

// line holds a connection to a node, dialled on demand.
type line struct {
	peer    *peer
	link    atomic.Pointer[link]
	dialing chan struct{} // semaphore of one, held while dialling
	dialed  time.Time     // when the last dial ended; guarded by dialing
	dialErr error         // the last dial's error; guarded by dialing
}

func newLine(p *peer) line { return line{peer: p, dialing: make(chan struct{}, 1)} }

// open returns the connection if it works, as far as is known; else nil.
func (n *line) open() *link {
	if l := n.link.Load(); l != nil && !l.broken() {
		return l
	}
	return nil
}

// connect returns the connection, a new one if need be. Callers that find none wait for
// the first of them, and share its failure. An error means that nothing was sent.
func (n *line) connect(ctx context.Context, limit time.Time) (*link, error) {
	if l := n.open(); l != nil {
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
	if l := n.open(); l != nil {
		return l, nil
	}
	if n.dialErr != nil && n.dialed.After(asked) {
		return nil, fmt.Errorf("%w: %w", errUnsent, n.dialErr)
	}
	began := time.Now()
	nc, hello, err := p.client.dial(ctx, p.addr, p.client.clusterID(), p.id)
	n.dialed = time.Now()
	n.dialErr = err
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnsent, err)
	}
	l := newLink(p.client, p, nc, hello.Caps...)
	l.latency.Note(n.dialed.Sub(began))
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

// longBytes is the size from which a request uses the connection for long values. For a query,
// the moving average of reply sizes decides.
const longBytes = 64 << 10

// lengths is the moving average of reply sizes, by hash of the bucket. A collision only makes
// some short replies slower.
type lengths struct {
	seed    maphash.Seed
	average [256]atomic.Uint32
}

func (n *lengths) of(bucket string) *atomic.Uint32 {
	return &n.average[maphash.String(n.seed, bucket)%uint64(len(n.average))]
}

// note adds a reply's size to the average. A concurrent update may be lost.
func (n *lengths) note(bucket string, length int) {
	a := n.of(bucket)
	have := a.Load()
	if next := uint32(int(have) + (length-int(have))/8); next != have {
		a.Store(next)
	}
}

// long reports whether r, or what will be its answer, is long.
func (c *Client) long(r *request) bool {
	if c.off.Has(fastpath.LongLine) {
		return false
	}
	if r.op == wire.OpQuery {
		return c.lengths.of(r.call.Bucket).Load() >= longBytes
	}
	return len(r.call.Body) >= longBytes
}

// noteReplySize records the size of a successful query's reply.
func (c *Client) noteReplySize(r *request, a *answer) {
	if r.op == wire.OpQuery && a.err == nil && a.code == wire.OK {
		c.lengths.note(r.call.Bucket, len(a.body))
	}
}
