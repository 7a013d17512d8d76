package coverage

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Fold calls emit, in key order, with the raw records of one partition of a service. It reads
// hints and enough replicas to see every write acknowledged before, merges them as replicas do,
// and omits tombstones. Each replica is read from a snapshot, so a command's writes appear
// entirely or not at all. body selects the records, in a format private to the vnode host. An
// item is valid only during the call.
//
// A failed attempt is retried on other replicas only before the first item, because two attempts
// would mix snapshots. The error is emit's, ctx's, or a *wire.Error.
func (c *Coverage) Fold(ctx context.Context, service string, p ring.Partition, body []byte, emit func(*wire.Item) error) error {
	id := wire.ServiceID(service)
	info, ok := c.Local.Service(id)
	if int(p) >= c.Rings.Ring().Q() {
		return wire.Errorf(wire.NotFound, "there is no partition %d", p)
	}
	switch why, unserved := c.Missing(id, p); {
	case unserved, !ok && why != "":
		return wire.Errorf(wire.Unavailable, "%s", why)
	case !ok:
		return wire.Errorf(wire.NotFound, "this node knows no service %q", service)
	}
	if err := c.admit(); err != nil {
		return err
	}
	defer c.queries.Add(-1)
	q := &query{c: c, service: id, info: info, body: body, fold: true, merge: info.MergeFold, emit: func(it CoverItem) error { return emit(&it.Item) }}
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
	}
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code != wire.Moved && e.Code != wire.Stale && e.Code != wire.Behind {
		return e
	}
	return wire.Errorf(wire.Unavailable, "partition %d of service %s: %v", p, service, err)
}

// errConflict says that the requested data no longer exists, so no other replica is tried.
var errConflict error = &wire.Error{Code: wire.Conflict}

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
