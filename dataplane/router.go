package dataplane

import (
	"context"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/internal/coverage"
	"github.com/ringcore/ringcore/dataplane/internal/routing"
	"github.com/ringcore/ringcore/dataplane/internal/transport"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/metadata/ring"
)

type (
	// Local is this node's own vnodes.
	Local = cluster.Local
	// Rings knows the newest ring that this node has seen.
	Rings = cluster.Rings
	// Sender sends requests to peers.
	Sender = cluster.Sender
	// Reconciler compares what replicas hold, for read repair.
	Reconciler = routing.Reconciler
	// RepairCounts say what read repair has done.
	RepairCounts = routing.RepairCounts
	// FrameStream is one bulk conversation with a peer.
	FrameStream = coverage.FrameStream
	// CoverOptions say how a coverage query runs.
	CoverOptions = coverage.CoverOptions
	// CoverItem is one item of a coverage query, and where it was found.
	CoverItem = coverage.CoverItem
	// CoverResult says whether a coverage query has seen everything.
	CoverResult = coverage.CoverResult
)

// RouterConfig configures a Router. Fields without a default are required. All functions but OpenStream and
// Unpaused may be called from any goroutine, and must not block.
type RouterConfig struct {
	Self    ring.NodeID
	Rings   Rings
	Local   Local
	Peers   Sender
	Repairs Reconciler // compares what reads find to differ; no read repair if nil
	// Clocks delays leaderless writes after a start until this node has heard their replicas' time. It may be nil.
	Clocks *Clocks
	// OpenStream opens a stream to a node; ctx bounds the opening. It defaults to Peers.Stream if
	// Peers is a *Peers.
	OpenStream func(ctx context.Context, node ring.NodeID) (FrameStream, error)
	// Up reports whether node is probably reachable.
	Up func(node ring.NodeID) bool
	// Absent returns how long a down node's host has been reachable without the node answering; 0 if unknown. It
	// defaults to Peers.Absent if Peers is a *Peers.
	Absent func(node ring.NodeID) time.Duration
	// Digests reports whether a node supports digest reads. It defaults to Peers.Digests if Peers is a *Peers.
	Digests func(node ring.NodeID) bool
	// Held reports whether any node may hold undelivered hints for owner's slot of p. Always false if nil.
	Held func(owner ring.NodeID, service uint32, p ring.Partition) bool
	// Counted reports whether holder may hold undelivered hints for p that counted towards a quorum. Always false if nil.
	Counted func(holder ring.NodeID, service uint32, p ring.Partition) bool
	// Members lists the nodes that may keep hints, this one too; those of the ring if nil.
	Members func() []ring.NodeID
	// Draining reports whether a node is about to stop or is slow, so that others are preferred. Always false if nil.
	Draining func(node ring.NodeID) bool
	// Follows returns the leader that the local replica of p follows, or "". It may be nil.
	Follows func(service uint32, p ring.Partition) ring.NodeID
	// AwaitHere has a vnode of this node answer a wire.OpAwait, and AwaitAt sends one to a peer. Neither blocks, and
	// both answer when ctx ends. AwaitAt defaults to Peers.Await if Peers is a *Peers. Without them, subscribers poll.
	AwaitHere func(ctx context.Context, r *wire.Request)
	AwaitAt   func(ctx context.Context, node ring.NodeID, h wire.Header, body []byte, done func(wire.Frame, error))
	// Missing says which members do not run a service, or "", and whether that leaves p without a majority
	// of its replicas. It may be nil.
	Missing func(service uint32, p ring.Partition) (why string, unserved bool)
	// Unpaused blocks until the ring is not paused by a resize, or ctx ends. It may be nil if that never happens.
	Unpaused func(ctx context.Context) error
	// Buckets returns the properties of a bucket. It may be nil.
	Buckets        func(bucket string) wire.BucketProps
	Cork           *socket.Cork  // that of the node's connections; one of its own if nil
	Off            fastpath.Off  // set by tests
	Logger         *slog.Logger  // slog.Default() if nil
	Tracer         wire.Tracer   // nothing is traced if nil
	DefaultTimeout time.Duration // of requests without a deadline; 5 s if zero
}

// Router routes commands and queries to the vnodes that serve their keys, and runs coverage queries. It is safe for
// concurrent use. The body of a call must never change. Errors wrap a *wire.Error, and that of ctx if it ends first.
type Router struct {
	routing  *routing.Router
	coverage *coverage.Coverage
}

// NewRouter makes a Router; its owner must Close it.
func NewRouter(c RouterConfig) *Router {
	var clocks routing.Clocks
	if c.Clocks != nil {
		clocks = c.Clocks
	}
	if p, ok := c.Peers.(*Peers); ok {
		if c.OpenStream == nil {
			c.OpenStream = func(ctx context.Context, node ring.NodeID) (FrameStream, error) { return p.Stream(ctx, node) }
		}
		if c.Absent == nil {
			c.Absent = p.Absent
		}
		if c.AwaitAt == nil {
			c.AwaitAt = p.Await
		}
		if c.Digests == nil {
			c.Digests = p.Digests
		}
	}
	view := cluster.View{
		Self: c.Self, Rings: c.Rings, Local: c.Local, Peers: c.Peers, Up: c.Up, Avoided: c.Draining, Members: c.Members,
		Missing: c.Missing, Unpaused: c.Unpaused, Log: c.Logger, Timeout: c.DefaultTimeout,
	}.WithDefaults()
	return &Router{
		routing: routing.New(routing.Config{
			View: view, Reconciler: c.Repairs, Clocks: clocks, Absent: c.Absent, Digests: c.Digests, Held: c.Held, Follows: c.Follows,
			Buckets: c.Buckets, Cork: c.Cork, Off: c.Off, Tracer: c.Tracer, AwaitHere: c.AwaitHere, AwaitAt: c.AwaitAt,
		}),
		coverage: coverage.New(coverage.Config{View: view, OpenStream: c.OpenStream, Counted: c.Counted}),
	}
}

// Command runs a command and waits for its reply. If ctx ends first, the command may have run.
func (r *Router) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	return r.routing.Command(ctx, service, call)
}

// Query runs a query and waits for its reply.
func (r *Router) Query(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	return r.routing.Query(ctx, service, call)
}

// Commands runs several commands concurrently, in no order, and reports the results in order.
func (r *Router) Commands(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	r.routing.Commands(ctx, service, calls, each)
}

// Queries is Commands for queries.
func (r *Router) Queries(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	r.routing.Queries(ctx, service, calls, each)
}

// Do starts an OpCommand or OpQuery. done is called once, from any goroutine, and must not block.
func (r *Router) Do(op wire.Op, service uint32, call wire.Call, flags wire.Flags, deadline time.Time, done func(code wire.Code, epoch uint64, body []byte)) {
	r.routing.Do(op, service, call, flags, deadline, done)
}

// Restore stores records of a backup in partition p as new writes, durably on a majority of its replicas.
func (r *Router) Restore(ctx context.Context, service, bucket string, p ring.Partition, records []byte) error {
	return r.routing.Restore(ctx, service, bucket, p, records)
}

// RestoreMissing is Restore for the records whose keys do not exist. It needs wire.RestoreCapability.
func (r *Router) RestoreMissing(ctx context.Context, service, bucket string, p ring.Partition, records []byte) error {
	return r.routing.RestoreMissing(ctx, service, bucket, p, records)
}

// Import merges records of an archive, under their own stamps, into a majority of the replicas of partition p.
func (r *Router) Import(ctx context.Context, service string, p ring.Partition, records []byte) error {
	return r.routing.Import(ctx, service, p, records)
}

// Cover asks every partition for its part of the answer to body, and calls emit once for each key.
func (r *Router) Cover(ctx context.Context, service string, body []byte, opts CoverOptions, emit func(CoverItem) error) (CoverResult, error) {
	return r.coverage.Cover(ctx, service, body, opts, emit)
}

// Fold calls emit, in key order, with the raw records of one partition.
func (r *Router) Fold(ctx context.Context, service string, p ring.Partition, body []byte, emit func(*wire.Item) error) error {
	return r.coverage.Fold(ctx, service, p, body, emit)
}

// FoldAll is Fold with tombstones, and reads all replicas that are up.
func (r *Router) FoldAll(ctx context.Context, service string, p ring.Partition, body []byte, emit func(*wire.Item) error) error {
	return r.coverage.FoldAll(ctx, service, p, body, emit)
}

// Serve answers a request that came over the network; the Router is a [Handler]. It does not block. It must run on the
// connection's reader, and req must not be used afterwards.
func (r *Router) Serve(req *Request) {
	switch {
	case req.Op == wire.OpCover:
		r.ServeCover(req)
	case req.Op == wire.OpFold && req.From != "":
		r.coverage.ServeParts(req, req.Service, req.Body)
	case req.Op == wire.OpAwait:
		r.serveAwait(req)
	default:
		r.routing.Serve(routing.Inbound{Header: req.Header, Body: req.Body, From: req.From, Deadline: req.Deadline, Origin: transport.Origin{Request: req}, To: req})
	}
}

// ServeCover answers a client's OpCover with chunks; see wire.CoverRequest. It does not block.
func (r *Router) ServeCover(req *Request) { r.coverage.ServeCover(req, req.Service, req.Body) }

// ServeStream answers another node's OpCover or OpFold, whose request is first. The caller closes s.
func (r *Router) ServeStream(ctx context.Context, s FrameStream, first wire.Frame) {
	r.coverage.ServeStream(ctx, s, first)
}

// LastCalls makes new operations fail with ShuttingDown, so that callers try another node.
func (r *Router) LastCalls() { r.routing.LastCalls() }

// Idle returns when all operations under way are answered, or after limit.
func (r *Router) Idle(limit time.Duration) { r.routing.Idle(limit) }

// Quiet reports whether all operations wait for a paused ring, except the queries whose handlers may be slow.
func (r *Router) Quiet() bool { return r.routing.Quiet() }

// Narrowed reports whether a coverage query of only some partitions has been under way for d or longer.
func (r *Router) Narrowed(d time.Duration) bool { return r.coverage.Narrowed(d) }

// Close ends coverage queries and fails the requests that wait for a retry, and waits for their replies.
func (r *Router) Close() {
	r.routing.Close()
	r.coverage.Close()
}
