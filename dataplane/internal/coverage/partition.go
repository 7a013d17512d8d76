package coverage

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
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
	ring  *ring.Ring // of the last attempt
	parts []origin   // of the last attempt, hints first
	hints []origin
	at    position // what was read, tombstones too
	items int
	bad   []origin // failed since the ring last changed

	hintsUnread bool  // hints that a quorum has counted could not be read
	refusal     error // the error of the last part that failed, if it was the service's answer
}

// errTooFew says that fewer slots are up and readable than must be read.
var errTooFew = errors.New("too few slots can be read")

// errTooManyFailed says that enough slots are up, but too many of them have failed in this query.
var errTooManyFailed = errors.New("too few slots have not failed")

// attempt resumes reading with the newest ring. If too few slots are available it returns an
// error, after reading those that are if partly is set.
func (a *partitionReader) attempt(ctx context.Context, partly bool) error {
	g, unconfirmed := a.confirmedRing(ctx)
	if a.ring != nil && g.Gen(a.p) != a.ring.Gen(a.p) {
		a.bad = nil
	}
	a.ring = g
	slots := g.Replicas(a.p, cmp.Or(g.Policy.Services[a.q.info.Name].Readable(), a.q.info.N))
	err := cmp.Or(a.choose(slots, cluster.CoverQuorum(a.q.r, len(slots))), unconfirmed)
	if err != nil && !partly {
		return err
	}
	if err := a.read(ctx); err != nil {
		return err
	}
	return err
}

// choose picks the hints and need readable slots, this node first, and those of nodes
// that are about to stop only if there are too few others.
func (a *partitionReader) choose(slots []ring.Replica, need int) error {
	c := a.q.c
	a.parts = a.parts[:0]
	for _, h := range a.hints {
		if !slices.Contains(a.bad, h) {
			a.parts = append(a.parts, h)
		}
	}
	k := len(slots)
	start := int(a.p) % max(k, 1)
	if me := cluster.SlotIndex(slots, c.Self); me >= 0 {
		start = me
	}
	up, got := 0, 0
	for _, draining := range []bool{false, true} {
		for j := range k {
			s := &slots[(start+j)%k]
			if s.CatchingUp || !c.Reachable(s.Node) || c.Draining(s.Node) != draining {
				continue
			}
			up++
			if part := (origin{node: s.Node}); got < need && !slices.Contains(a.bad, part) {
				a.parts = append(a.parts, part)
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

// read merges the parts' items after a.at.
func (a *partitionReader) read(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call := wire.CoverCall{
		Service: a.q.service, Fold: a.q.fold, Partition: uint16(a.p), Gen: uint64(a.ring.Gen(a.p)), Epoch: uint64(a.ring.Epoch), Body: a.q.body,
	}
	if a.at.begun {
		call.After = slices.Clone(a.at.key)
	}
	m := merger{at: &a.at}
	for i, part := range a.parts {
		s, err := a.open(ctx, part, call)
		if err != nil {
			return &sourceError{i, err}
		}
		defer s.close()
		if m.sources = append(m.sources, s); part.hintsFor != "" {
			if err := m.start(); err != nil { // before any slot is opened
				return err
			}
		}
	}
	return m.run(a.q.combiner(), func(i int, it *wire.Item) error {
		a.items++
		if it.Deleted {
			return nil
		}
		return a.q.deliver(ctx, CoverItem{Partition: a.p, Node: a.parts[i].node, Item: *it})
	})
}

// open begins to read one part.
func (a *partitionReader) open(ctx context.Context, part origin, call wire.CoverCall) (source, error) {
	call.For = string(part.hintsFor)
	if part.node == a.q.c.Self {
		return newLocalSource(ctx, a.q.c.Local, &call), nil
	}
	return a.q.c.newRemoteSource(ctx, part.node, &call)
}

// noteUnreadHints marks the read incomplete if any of nodes may hold hints that counted for a quorum.
func (a *partitionReader) noteUnreadHints(nodes ...ring.NodeID) {
	for _, node := range nodes {
		a.hintsUnread = a.hintsUnread || a.q.c.Counted != nil && a.q.c.Counted(node, a.q.service, a.p)
	}
}

// refuses reports whether code is a service's answer to a request, as opposed to the failure of a replica.
func refuses(code wire.Code) bool {
	switch code {
	case wire.ServiceError, wire.NotFound, wire.BadRequest, wire.TooLarge, wire.Refused, wire.Conflict:
		return true
	}
	return false
}

// prepareRetry records which part failed, and backs off unless there is a newer ring.
func (a *partitionReader) prepareRetry(ctx context.Context, err error, tries int) {
	if ctx.Err() != nil {
		return
	}
	c := a.q.c
	if e, ok := errors.AsType[*sourceError](err); ok {
		part := a.parts[e.source]
		a.bad = append(a.bad, part)
		we, ok := errors.AsType[*wire.Error](e.err)
		if a.refusal = nil; ok && refuses(we.Code) {
			a.refusal = we
		}
		if ok && part.node != c.Self {
			c.CatchUp(ctx, ring.Epoch(we.Epoch), part.node, c.Deadline(ctx))
		}
		if part.hintsFor != "" && !(ok && we.Code == wire.Moved) {
			a.noteUnreadHints(part.node)
		}
		c.Log.Debug("coverage replica failed", "peer", part.node, "for", part.hintsFor, "partition", a.p, "err", e.err)
	}
	if tries == maxTries-1 && a.refusal != nil {
		_ = a.q.fail(a.refusal) // it ends ctx
		return
	}
	if err == errTooManyFailed {
		a.bad = slices.DeleteFunc(a.bad, func(p origin) bool { return p.hintsFor == "" })
	}
	if len(a.hints) > 0 {
		found, silent := c.hintStores(ctx, a.q.service)
		a.hints = found[a.p] // stores that are gone were handed to their owners
		a.noteUnreadHints(silent...)
	}
	if c.Rings.Ring().Epoch == a.ring.Epoch || tries > 0 {
		system.Sleep(ctx, cluster.Backoff(tries))
	}
}

// confirmedRing returns the ring to plan a coverage read with.
func (a *partitionReader) confirmedRing(ctx context.Context) (*ring.Ring, error) {
	for c := a.q.c; ; {
		g := c.Rings.Ring()
		if !cluster.Rising(g, a.q.info.Name) {
			return g, nil
		}
		slots := g.Slots(a.q.info.Name, a.p, a.q.info.N)
		err := c.ConfirmRing(ctx, slots, cluster.CoverQuorum(a.q.r, len(slots)))
		switch {
		case c.Rings.Ring().Gen(a.p) != g.Gen(a.p):
		case err != nil:
			return g, errTooFew
		default:
			return g, nil
		}
	}
}
