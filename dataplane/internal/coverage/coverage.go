package coverage

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/covering"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	maxQueries      = 64   // queries that a node coordinates at a time
	maxParts        = 1024 // parts of other nodes' queries that it serves at a time, each on its own connection
	defaultParallel = 8
	maxTries        = 12 // attempts at one partition without a single new key
)

// CoverOptions are the arguments of a coverage query.
type CoverOptions = covering.CoverOptions

// CoverItem is one item that it finds.
type CoverItem = covering.CoverItem

// CoverResult says what it has seen.
type CoverResult = covering.CoverResult

// FrameStream is one bulk conversation with a peer. It belongs to one goroutine,
// but for Close, which may come from any and makes the other calls fail.
type FrameStream interface {
	ReadFrame() (wire.Frame, error)
	WriteFrame(h *wire.Header, body []byte) error
	Flush() error
	Close() error
}

// Config configures a Coverage. dataplane.RouterConfig documents the fields.
type Config struct {
	*cluster.View
	OpenStream func(ctx context.Context, node ring.NodeID) (FrameStream, error)
	Counted    func(holder ring.NodeID, service uint32, p ring.Partition) bool // may be nil
}

// Coverage runs a node's coverage queries, and serves its parts of those of others. It is safe for concurrent use.
type Coverage struct {
	Config
	queries, parts atomic.Int32 // under way
	prefetching    atomic.Int32 // parts that are being read ahead
	narrowed       sync.Map     // the running queries that single out partitions: *query to the time when it began

	stop       context.Context // ends with Close
	cancel     context.CancelFunc
	goroutines system.Group // one for each query of a client
}

// New returns a Coverage; its owner must Close it.
func New(cfg Config) *Coverage {
	c := &Coverage{Config: cfg}
	c.stop, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close ends all queries, and returns when those of clients have been answered.
func (c *Coverage) Close() {
	c.goroutines.Stop()
	c.cancel()
	c.goroutines.Close()
}

// admit counts a query, or refuses it. The caller decrements c.queries when it ends.
func (c *Coverage) admit() error {
	if c.queries.Add(1) > maxQueries {
		c.queries.Add(-1)
		return wire.Errorf(wire.Overload, "%d coverage queries (listings) are under way at this node, which is the limit: retry later", maxQueries)
	}
	return nil
}

// awaitSwitch holds a query while a resize pauses the ring: other nodes may have switched and taken writes.
func (c *Coverage) awaitSwitch(ctx context.Context) error {
	if cluster.Admit(c.Rings.Ring(), admission.Operation).Runs() {
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, c.Deadline(ctx))
	defer cancel()
	defer context.AfterFunc(c.stop, cancel)()
	if c.Unpaused(ctx) != nil {
		return wire.Errorf(wire.Deadline, "the ring is being resized, and the deadline passed before the switch: retry when ringcore cluster status shows no resize")
	}
	return nil
}

// Narrowed reports whether a query that singles out partitions has been under way for d or longer. Its request means
// nothing in another ring, so a resize waits for it.
func (c *Coverage) Narrowed(d time.Duration) (found bool) {
	for _, began := range c.narrowed.Range {
		found = found || time.Since(began.(time.Time)) >= d
	}
	return found
}

// Cover asks every partition of a service for its part of the answer to body, and
// calls emit with the items: those of one partition in key order, each key once in
// its newest version (or merged, see wire.ServiceInfo), deleted ones left out;
// partitions in any order and mixed. emit is not called by two goroutines at a time; as
// long as it takes, replicas wait.
//
// What other nodes keep as hints counts too. A replica that fails is replaced while the
// query runs, and so is a partition that a resize splits, by its children. When ctx's deadline passes, what was not read is missing. The error is
// emit's, or ctx's if it was cancelled, or a *wire.Error if nothing was asked at all or the
// service keeps refusing the request.
func (c *Coverage) Cover(ctx context.Context, service string, body []byte, opts CoverOptions, emit func(CoverItem) error) (CoverResult, error) {
	id := wire.ServiceID(service)
	info, ok := c.Local.Service(id)
	if !ok {
		return CoverResult{}, wire.Errorf(wire.BadRequest, "this node knows no service %q", service)
	}
	if err := c.admit(); err != nil {
		return CoverResult{}, err
	}
	defer c.queries.Add(-1)
	return c.cover(ctx, id, info, body, opts, emit)
}

func (c *Coverage) cover(ctx context.Context, id uint32, info wire.ServiceInfo, body []byte, opts CoverOptions, emit func(CoverItem) error) (CoverResult, error) {
	if need := cluster.CoverQuorum(opts.R, info.N); need > info.N {
		return CoverResult{}, &wire.Error{Code: wire.QuorumNotMet, Message: string(cluster.TooMany("r", need, info.N))}
	}
	partitions := c.Rings.Ring().Q()
	var asked []ring.Partition
	for p := range ring.Partition(partitions) {
		if why, unserved := c.missingAfterGrace(ctx, id, p); unserved {
			return CoverResult{}, wire.Errorf(wire.Unavailable, "%s", why)
		}
		if info.Prune == nil || !info.Prune(body, uint16(p)) {
			asked = append(asked, p)
		}
	}
	q := &query{
		c: c, partitions: partitions, divisible: len(asked) == partitions,
		service: id, info: info, r: opts.R, body: body, merge: info.MergeItems, emit: emit,
	}
	if err := c.awaitSwitch(ctx); err != nil {
		return CoverResult{}, err
	}
	if q.divisible {
		q.partitions = c.Rings.Ring().Q()
	} else {
		c.narrowed.Store(q, time.Now())
		defer c.narrowed.Delete(q)
	}
	if q.partitions != partitions { // a resize has switched meanwhile
		asked = ring.Partition(0).Children(1, q.partitions)
	}
	run, end := q.begin(ctx)
	defer end()
	reads := make([]*partitionReader, len(asked))
	for i, p := range asked {
		reads[i] = q.newReader(p)
	}
	if opts.Parallel <= 0 {
		q.prefetch(run, reads)
		opts.Parallel = defaultParallel
	}
	var next atomic.Int32
	var readers sync.WaitGroup
	for range min(opts.Parallel, partitions) {
		readers.Go(func() {
			for i := next.Add(1) - 1; int(i) < len(asked); i = next.Add(1) - 1 {
				q.partition(run, reads[i])
			}
		})
	}
	readers.Wait()
	res := CoverResult{
		Complete: len(q.missing) == 0, Missing: q.missed(), Cause: q.cause(),
		Reduced: cluster.CoverQuorum(opts.R, info.N) < cluster.CoverQuorum(wire.QuorumDefault, info.N),
	}
	switch {
	case q.failed != nil:
		return res, q.failed
	case errors.Is(ctx.Err(), context.Canceled):
		return res, ctx.Err()
	case q.refusal() != nil: // the deadline or a lack of replicas has cut the retries short
		return res, q.refusal()
	case c.stop.Err() != nil && !res.Complete:
		return res, wire.Errorf(wire.ShuttingDown, "the node shuts down")
	}
	return res, nil
}

// Fold calls emit, in key order, with the raw records of one partition of a service. It reads
// hints and enough replicas to see every write acknowledged before, merges them as replicas do,
// and omits tombstones. Each replica is read from a snapshot, so a command's writes appear
// entirely or not at all. body selects the records, in a format private to the vnode host. An
// item is valid only during the call.
//
// A failed attempt is retried on other replicas only before the first item, because two attempts
// would mix snapshots. The error is emit's, ctx's, or a *wire.Error.
func (c *Coverage) Fold(ctx context.Context, service string, p ring.Partition, body []byte, emit func(*wire.Item) error) error {
	return c.fold(ctx, service, p, body, false, emit)
}

// FoldAll is Fold with tombstones, and reads all replicas that are up.
func (c *Coverage) FoldAll(ctx context.Context, service string, p ring.Partition, body []byte, emit func(*wire.Item) error) error {
	return c.fold(ctx, service, p, body, true, emit)
}

// missingAfterGrace is Missing, which it asks again for cluster.Grace while p is unserved: a node may just have
// started with the service.
func (c *Coverage) missingAfterGrace(ctx context.Context, service uint32, p ring.Partition) (why string, unserved bool) {
	const tries = 30
	why, unserved = c.Missing(service, p)
	for i := 0; unserved && i < tries && system.Sleep(ctx, c.GraceTime()/tries); i++ {
		why, unserved = c.Missing(service, p)
	}
	return why, unserved
}

func (c *Coverage) fold(ctx context.Context, service string, p ring.Partition, body []byte, all bool, emit func(*wire.Item) error) error {
	id := wire.ServiceID(service)
	info, ok := c.Local.Service(id)
	partitions := c.Rings.Ring().Q()
	if int(p) >= partitions {
		return wire.Errorf(wire.NotFound, "there is no partition %d", p)
	}
	switch why, unserved := c.missingAfterGrace(ctx, id, p); {
	case unserved, !ok && why != "":
		return wire.Errorf(wire.Unavailable, "%s", why)
	case !ok:
		return wire.Errorf(wire.NotFound, "this node knows no service %q", service)
	}
	if err := c.admit(); err != nil {
		return err
	}
	defer c.queries.Add(-1)
	if err := c.awaitSwitch(ctx); err != nil {
		return err
	}
	q := &query{
		c: c, partitions: partitions, service: id, info: info, body: body, fold: true, all: all, merge: info.MergeFold,
		emit: func(it CoverItem) error { return emit(&it.Item) },
	}
	run, end := q.begin(ctx)
	defer end()
	err := q.newReader(p).fold(run)
	switch {
	case err == nil:
		return nil
	case q.failed != nil:
		return q.failed
	case ctx.Err() != nil:
		return ctx.Err()
	case c.stop.Err() != nil:
		return wire.Errorf(wire.ShuttingDown, "the node shuts down")
	case c.awaitSwitch(ctx) == nil && c.Rings.Ring().Q() != partitions: // the replicas may have switched first
		return errResized
	}
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code != wire.Moved && e.Code != wire.Stale && e.Code != wire.Behind {
		return e
	}
	return wire.Errorf(wire.Unavailable, "partition %d of service %s: %v", p, service, err)
}

// errConflict says that the requested data no longer exists, so no other replica is tried.
var errConflict error = &wire.Error{Code: wire.Conflict}

var errResized = wire.Errorf(wire.Conflict, "the ring has got more partitions since the query began: run it again")

var errHintsUnreachable = errors.New("a node that may hold acknowledged sloppy writes does not answer: start it, or remove it from the cluster")

// fold reads the partition for Fold, retrying only before the first item.
func (r *partitionReader) fold(ctx context.Context) error {
	for tries := 0; ; tries++ {
		if r.hintsUnread {
			return errHintsUnreachable
		}
		err := r.attempt(ctx, false)
		if err == nil || r.items > 0 || ctx.Err() != nil || tries == maxTries || err == errTooFew && !r.q.inGrace() || errors.Is(err, errConflict) {
			return err
		}
		r.prepareRetry(ctx, err, tries)
	}
}
