package coverage

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/covering"
	"github.com/ringcore/ringcore/metadata/ring"
)

// origin is where a coverage query gets items of a partition: at a replica, or at a
// node that keeps hints for another one.
type origin struct {
	node     ring.NodeID
	hintsFor ring.NodeID // empty: a replica
}

// partitionReader reads one partition: enough of its slots, and all its hint stores on any node. Hints hold
// writes that the slots may lack. They are opened before the slots, so a hint that is delivered meanwhile
// is seen in one or the other.
//
// One goroutine owns it.
type partitionReader struct {
	q     *query
	p     ring.Partition
	of    int        // the number of partitions in the ring that p belongs to
	ring  *ring.Ring // of the last attempt
	parts []origin   // of the last attempt, hints first
	hints []origin
	ahead prefetched // for the first attempt only
	at    position   // what was read, tombstones too
	items int
	bad   []origin // failed since the ring last changed

	hintsUnread bool  // hints that a quorum has counted could not be read
	stale       bool  // a slot has emitted covering.StaleMark
	refusal     error // the last error of a part that was the service's answer
	failure     error // why the last attempt failed
}

// errTooFew says that fewer slots are up and readable than must be read.
var errTooFew = errors.New("too few of its replicas can be read: see ringcore cluster status")

// errTooManyFailed says that enough slots are up, but too many of them have failed in this query.
var errTooManyFailed = errors.New("too many of its replicas have failed during the query")

// errStale is the cause for a partition whose slot has emitted covering.StaleMark.
var errStale = errors.New("the replica that was read has found no leader, and may lack writes: see ringcore cluster status")

// gap returns why the items may lack writes although they were read to their end; nil if they do not.
func (r *partitionReader) gap() error {
	switch {
	case r.hintsUnread:
		return errHintsUnreachable
	case r.stale:
		return errStale
	}
	return nil
}

// attempt resumes reading with the newest ring. If too few slots are available it returns an
// error, after reading those that are if partly is set.
func (r *partitionReader) attempt(ctx context.Context, partly bool) (err error) {
	defer func() {
		r.ahead = prefetched{}
		r.noteFailure(err)
	}()
	g, unconfirmed := r.confirmedRing(ctx)
	if g.Q() != r.of {
		if r.q.divisible {
			return errResized
		}
		return r.q.fail(errResized)
	}
	if r.ring != nil && g.Gen(r.p) != r.ring.Gen(r.p) {
		r.bad = nil
	}
	r.ring = g
	err = cmp.Or(r.chooseIn(g), unconfirmed)
	if err != nil && !partly {
		return err
	}
	if err := r.read(ctx); err != nil {
		return err
	}
	return err
}

// choose picks the hints and need readable slots, this node first, and those of nodes
// that are about to stop only if there are too few others.
func (r *partitionReader) choose(slots []ring.Replica, need int) error {
	c := r.q.c
	r.parts = r.parts[:0]
	for _, h := range r.hints {
		if !slices.Contains(r.bad, h) {
			r.parts = append(r.parts, h)
		}
	}
	k := len(slots)
	start := int(r.p) % max(k, 1)
	if me := cluster.SlotIndex(slots, c.Self); me >= 0 {
		start = me
	}
	up, got := 0, 0
	for _, avoided := range []bool{false, true} {
		for j := range k {
			s := &slots[(start+j)%k]
			if s.CatchingUp || !c.Reachable(s.Node) || c.Avoided(s.Node) != avoided {
				continue
			}
			up++
			if part := (origin{node: s.Node}); (got < need || r.q.all && !avoided) && !slices.Contains(r.bad, part) {
				r.parts = append(r.parts, part)
				got++
			}
		}
	}
	switch {
	case up < need:
		return errTooFew
	case got < need:
		return errTooManyFailed
	}
	return nil
}

// read merges the parts' items after r.at.
func (r *partitionReader) read(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call := wire.CoverCall{
		Service: r.q.service, Fold: r.q.fold, Partition: uint16(r.p), Gen: uint64(r.ring.Gen(r.p)), Epoch: uint64(r.ring.Epoch), Body: r.q.body,
	}
	if r.at.begun {
		call.After = slices.Clone(r.at.key)
	}
	m := merger{at: &r.at}
	for i, part := range r.parts {
		s, err := r.open(ctx, part, call)
		if err != nil {
			return &sourceError{i, err}
		}
		defer s.close()
		m.sources = append(m.sources, s)
		if part.hintsFor != "" {
			if err := m.start(); err != nil { // before any slot is opened
				return err
			}
		}
	}
	return m.run(r.q.combiner(), func(i int, it *wire.Item) error {
		r.items++
		r.stale = r.stale || covering.IsStaleMark(it)
		if it.Deleted && !r.q.all {
			return nil
		}
		return r.q.deliver(ctx, CoverItem{Partition: r.p, Node: r.parts[i].node, Item: *it})
	})
}

// open begins to read one part.
func (r *partitionReader) open(ctx context.Context, part origin, call wire.CoverCall) (source, error) {
	if items, ok := r.ahead.items[part]; ok && r.ahead.gen == r.ring.Gen(r.p) {
		return &bufferedSource{rest: items}, nil
	}
	call.For = string(part.hintsFor)
	if part.node == r.q.c.Self {
		return newLocalSource(ctx, r.q.c.Local, &call), nil
	}
	return r.q.c.newRemoteSource(ctx, part.node, &call)
}

// noteUnreadHints marks the read incomplete if any of nodes may hold hints that counted for a quorum.
func (r *partitionReader) noteUnreadHints(nodes ...ring.NodeID) {
	for _, node := range nodes {
		r.hintsUnread = r.hintsUnread || r.q.c.Counted != nil && r.q.c.Counted(node, r.q.service, r.p)
	}
}

// refuses reports whether e is a service's answer to a request, as opposed to the failure of a replica.
func refuses(e *wire.Error) bool {
	switch e.Code {
	case wire.ServiceError, wire.NotFound, wire.BadRequest, wire.TooLarge, wire.Refused, wire.Conflict, wire.NotSupported,
		wire.Internal, wire.Unmet, wire.DataLoss, wire.Forbidden, wire.PositionGone:
		return true
	}
	return false
}

// noteFailure keeps the error of an attempt for the query's caller.
func (r *partitionReader) noteFailure(err error) {
	if err == errTooManyFailed { // the failures before it say more
		return
	}
	r.failure = err
	part, ok := errors.AsType[*sourceError](err)
	if !ok {
		return
	}
	r.failure = part.err
	if e, ok := errors.AsType[*wire.Error](part.err); ok && refuses(e) {
		r.refusal = e
	}
}

// prepareRetry records which part failed, and backs off unless there is a newer ring.
func (r *partitionReader) prepareRetry(ctx context.Context, err error, tries int) {
	if ctx.Err() != nil {
		return
	}
	c := r.q.c
	if e, ok := errors.AsType[*sourceError](err); ok {
		part := r.parts[e.source]
		r.bad = append(r.bad, part)
		we, ok := errors.AsType[*wire.Error](e.err)
		if ok && part.node != c.Self {
			c.CatchUp(ctx, ring.Epoch(we.Epoch), part.node, c.Deadline(ctx))
		}
		if part.hintsFor != "" && !(ok && we.Code == wire.Moved) {
			r.noteUnreadHints(part.node)
		}
		c.Log.Debug("coverage replica failed", "peer", part.node, "for", part.hintsFor, "partition", r.p, "err", e.err)
	}
	if tries == maxTries-1 && r.refusal != nil {
		_ = r.q.fail(r.refusal) // it ends ctx
		return
	}
	if err == errTooManyFailed {
		r.bad = slices.DeleteFunc(r.bad, func(p origin) bool { return p.hintsFor == "" })
	}
	if len(r.hints) > 0 {
		found, silent := c.hintStores(ctx, r.q.service)
		r.hints = found[r.p] // stores that are gone were handed to their owners
		r.noteUnreadHints(silent...)
	}
	if c.Rings.Ring().Epoch == r.ring.Epoch || tries > 0 {
		system.Sleep(ctx, cluster.Backoff(tries))
	}
}

// confirmedRing returns the ring to plan a coverage read with.
func (r *partitionReader) confirmedRing(ctx context.Context) (*ring.Ring, error) {
	for c := r.q.c; ; {
		g := c.Rings.Ring()
		if !cluster.Rising(g, r.q.info.Name) {
			return g, nil
		}
		slots := g.Slots(r.q.info.Name, r.p, r.q.info.N)
		err := c.ConfirmRing(ctx, slots, cluster.CoverQuorum(r.q.r, len(slots)))
		switch {
		case c.Rings.Ring().Gen(r.p) != g.Gen(r.p):
			continue // the slots have changed meanwhile: confirm with the new ones
		case err != nil:
			return g, errTooFew
		default:
			return g, nil
		}
	}
}
