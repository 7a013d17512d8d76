package node

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Metadata, data plane and vnodes do not import each other. Each declares interfaces for what it
// needs, and the adapters in this file implement them.

// caller carries metadata's requests to other nodes.
type caller struct{ c *core }

func (k caller) Call(ctx context.Context, node ring.NodeID, op wire.Op, epoch uint64, body []byte) ([]byte, error) {
	f, err := k.c.peers.Call(ctx, node, wire.Header{Op: op, Epoch: epoch}, body)
	return f.Body, err
}

// dialer opens streams for vnodes.
type dialer struct{ c *core }

func (d dialer) Dial(ctx context.Context, node ring.NodeID) (host.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, d.c.trips.WaitFor(node, 2*time.Second, roundtrip.Stream))
	defer cancel()
	s, err := d.c.peers.Stream(ctx, node)
	if err != nil {
		return nil, err // not s: a nil *Stream is not a nil Stream
	}
	return s, nil
}

// transfers is the metadata's record of transfers as vnodes see it.
type transfers struct{ c *core }

func (t transfers) Sessions() []host.Session {
	var all []host.Session
	for _, x := range t.c.meta.State().Transfers {
		all = append(all, host.Session{ID: x.ID, Step: x.Step, Gen: x.Gen})
	}
	return all
}

func (t transfers) Outcome(id string) (committed, known bool) { return t.c.meta.State().Outcome(id) }

func (t transfers) Commit(ctx context.Context, s host.Session) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd := metadata.Commit(&metadata.Transfer{ID: s.ID, Step: s.Step, Gen: s.Gen}, t.c.self.ID)
	if t.c.vnodes() != nil { // nil while the vnodes are opening
		for _, p := range t.c.vnodes().Progress() {
			if p.Session.ID == s.ID {
				cmd.Records = p.Records
				cmd.Bytes = p.Bytes
			}
		}
	}
	err := t.c.meta.Propose(ctx, cmd)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.Conflict {
		// The transfer has already ended. Fetch the state that records its outcome.
		err = errors.Join(err, t.c.meta.Fetch(ctx, ring.Epoch(e.Epoch), ""))
	}
	return err
}

func (t transfers) Abort(ctx context.Context, s host.Session, reason string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return t.c.meta.AbortTransfer(ctx, s.ID, reason)
}

func (t transfers) LeaderContact() time.Duration { return t.c.meta.LeaderContact() }
func (t transfers) Others() []ring.NodeID        { return t.c.others() }

// Alone reports whether this node is the only member. Only a leader that has applied all earlier
// commits can be sure of that.
func (t transfers) Alone() bool {
	return t.c.hasMeta.Load() && t.c.meta.Leading() && len(t.c.others()) == 0
}

// Keepers are the other members that are to own a share of the ring.
func (t transfers) Keepers() []ring.NodeID {
	var ids []ring.NodeID
	for _, m := range t.c.meta.State().Members {
		if m.ID != t.c.self.ID && m.Stays() {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (t transfers) Leaving() bool { return t.c.status() == metadata.StatusLeaving }

// kvCluster adapts the node for the key/value service. That service allocates each call's body, so
// unlike Node.Command and Node.Query it does not copy it.
type kvCluster struct{ n *Node }

func (k kvCluster) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	c, err := k.n.serving()
	if err != nil {
		return nil, err
	}
	return c.router.Command(ctx, service, call)
}

func (k kvCluster) Query(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	c, err := k.n.serving()
	if err != nil {
		return nil, err
	}
	return c.router.Query(ctx, service, call)
}

func (k kvCluster) Commands(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	k.runBatch(calls, each, func(r *dataplane.Router) { r.Commands(ctx, service, calls, each) })
}

func (k kvCluster) Queries(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	k.runBatch(calls, each, func(r *dataplane.Router) { r.Queries(ctx, service, calls, each) })
}

// runBatch calls run, or fails every call if the node is not serving.
func (k kvCluster) runBatch(calls []wire.Call, each func(i int, reply []byte, err error), run func(*dataplane.Router)) {
	c, err := k.n.serving()
	if err != nil {
		refuseAll(calls, err, each)
		return
	}
	run(c.router)
}

func (k kvCluster) Cover(ctx context.Context, service string, body []byte, r wire.Quorum,
	emit func(p ring.Partition, node ring.NodeID, it *wire.Item) error,
) (bool, []ring.Partition, error) {
	var item wire.Item // one allocation for all
	result, err := k.n.Cover(ctx, service, body, dataplane.CoverOptions{R: r}, func(it dataplane.CoverItem) error {
		item = it.Item
		return emit(it.Partition, it.Node, &item)
	})
	return result.Complete, result.Missing, err
}

// Ring returns a single-node placeholder while the node has no cluster and serves nothing.
func (k kvCluster) Ring() *ring.Ring {
	if c := k.n.core.Load(); c != nil {
		return c.meta.Ring()
	}
	return ring.New(k.n.cfg.Partitions, k.n.cfg.Replicas, k.n.nodeID)
}

func (k kvCluster) Capability(name string) int { return k.n.Capability(name) }

func (k kvCluster) NodeName(id ring.NodeID) string {
	if c := k.n.core.Load(); c != nil {
		return c.name(id)
	}
	return string(id)
}

// status returns this node's membership status in its local metadata.
func (c *core) status() metadata.MemberStatus {
	m, _ := c.meta.State().Member(c.self.ID)
	return m.Status
}

// asWireError converts err to an error with a code.
func asWireError(err error) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return wire.Errorf(wire.Deadline, "%v", err)
	}
	return wire.Errorf(wire.Internal, "%v", err)
}

var _ dataplane.Local = (*host.Manager)(nil)

// rates returns this node's transfer limits in bytes per second; less than 1 means unlimited.
func (c *core) rates() (in, out int64) {
	l := c.meta.State().LimitsOf(c.self.ID)
	return l.BytesIn, l.BytesOut
}

// bucket tells the properties of a bucket, as this node knows them.
func (c *core) bucket(name string) wire.BucketProps { return c.meta.State().Bucket(name) }

// siblings tells whether a bucket keeps concurrent values.
func (c *core) siblings(bucket string) bool { return c.bucket(bucket).Siblings }

func (n *Node) siblings(bucket string) bool {
	c := n.core.Load()
	return c != nil && c.siblings(bucket)
}

// resizeNode adapts the core to resize.Node.
type resizeNode struct{ c *core }

func (r resizeNode) Vnodes() *host.Manager              { return r.c.vnodes() }
func (r resizeNode) OpenVnodes() (*host.Manager, error) { return r.c.openHost(false) }
func (r resizeNode) OpenFiles(q int) int                { return r.c.openFiles(q) }
func (r resizeNode) Fail(err error)                     { r.c.n.fail(err) }

func (r resizeNode) UseVnodes(next *host.Manager) {
	r.c.useHost(next)
	r.c.n.notify()
}

// lockProbe returns a probe of the lock tables.
func lockProbe() *host.Probe {
	return &host.Probe{Service: kvServiceID, Key: []byte(codec.LockTableKey)}
}

// resolveTransactions frees the keys that dead coordinators have left locked, until the node closes.
func (n *Node) resolveTransactions() {
	probe := lockProbe()
	local := func() [][]byte {
		if c := n.core.Load(); c != nil {
			return probe.Values(c.vnodes())
		}
		return nil
	}
	if store := n.KV(); store != nil {
		kv.Resolve(tracing.Suppress(n.ctx), store, local, n.log)
	}
}

var _ optional.Spawner = kvCluster{}

// Go runs the cleanup of a transaction in the background, unless the node is stopping.
func (k kvCluster) Go(f func()) {
	if c := k.n.core.Load(); c != nil {
		c.tasks.Go(f)
	}
}
