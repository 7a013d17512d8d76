package fold

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Register makes it possible to fold the table's vnodes.
func Register(slots *slot.Table) {
	kept := new(atomic.Int64)
	slots.Register(func(v *slot.Vnode) slot.Observer {
		f := &folds{env: slots.Env, v: v, kept: kept}
		return slot.Observer{State: f, BeforeAppend: f.saveReplaced}
	})
}

// folds is the running folds of one vnode.
type folds struct {
	env       *env.Env
	v         *slot.Vnode
	kept      *atomic.Int64 // bytes in all snapshots of the node
	snapshots []*snapshot   // worker only
}

// Serve answers the fold c from v's store.
func Serve(ctx context.Context, v *slot.Vnode, c *wire.CoverCall, emit func(*wire.Item) error) error {
	err := slot.StateOf[folds](v).answer(ctx, c, emit)
	return v.EndCover(c, err)
}

func (f *folds) answer(ctx context.Context, c *wire.CoverCall, emit func(*wire.Item) error) error {
	var question byte
	var body []byte
	if len(c.Body) > 0 {
		question = c.Body[0]
		body = c.Body[1:]
	}
	switch question {
	case service.FoldDiffer:
		return f.emitDiffering(c, body, emit)
	case service.FoldRecords:
		want, err := parseSelection(body)
		if err != nil {
			return err
		}
		return f.emitSnapshot(ctx, c, want, emit)
	case service.FoldPrefix:
		return f.emitSnapshot(ctx, c, selection{leaves: storage.AllLeaves(), prefix: body}, emit)
	case service.FoldSince:
		if len(body) == 8 {
			return f.emitSince(ctx, binary.BigEndian.Uint64(body), emit)
		}
	}
	return wire.Errorf(wire.NotSupported, "a fold of kind %q is of another version", question)
}

// selection is the records that a fold asks for.
type selection struct {
	leaves storage.Leaves
	prefix []byte        // of the keys
	rest   *storage.Tree // what all other leaves must be; nil for anything
}

func (s *selection) holds(key []byte) bool {
	return bytes.HasPrefix(key, s.prefix) && s.leaves.Holds(key)
}

// parseSelection parses the body of service.FoldRecords.
func parseSelection(body []byte) (s selection, err error) {
	n := min(len(body), len(storage.Leaves{}))
	leaves, ok := storage.ParseLeaves(body[:n])
	if !ok {
		return s, wire.Errorf(wire.BadRequest, "a set of leaves of %d bytes", n)
	}
	s.leaves = leaves
	if len(body) > n {
		s.rest, err = parseTree(body[n:])
	}
	return s, err
}

func parseTree(body []byte) (*storage.Tree, error) {
	tree := new(storage.Tree)
	if !tree.Parse(body) {
		return nil, wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(body))
	}
	return tree, nil
}

// emitDiffering emits the leaves in which the store differs from the hash tree in body.
func (f *folds) emitDiffering(c *wire.CoverCall, body []byte, emit func(*wire.Item) error) error {
	theirs, err := parseTree(body)
	if err != nil {
		return err
	}
	leaves := storage.AllLeaves() // of hints: they are few, and tombstones among them are in no tree
	if c.For == "" {
		own, err := f.v.Store.Tree()
		if err != nil {
			return err
		}
		leaves = storage.Differing(theirs, &own)
	}
	return emit(&wire.Item{Key: []byte{service.FoldDiffer}, Value: leaves[:]})
}

// emitSnapshot emits the selected records as they are at one moment.
func (f *folds) emitSnapshot(ctx context.Context, c *wire.CoverCall, want selection, emit func(*wire.Item) error) error {
	if len(c.After) > 0 {
		return wire.Errorf(wire.BadRequest, "records of one moment are not read in pieces")
	}
	snap := &snapshot{selection: want, of: f, had: make(map[string]*vnodes.Record)}
	defer snap.end()
	if err := f.v.Await(ctx, snap.begin); err != nil {
		return err
	}
	if err := snap.broken(); err != nil {
		return err
	}
	if err := f.v.Store.Sync(); err != nil { // Ascend sees only durable records
		return err
	}
	var failed error
	err := f.v.Store.Ascend(snap.prefix, f.env.Pacer.Paced(ctx, func(key []byte, r vnodes.Record) bool {
		if failed = ctx.Err(); failed != nil || !bytes.HasPrefix(key, snap.prefix) {
			return false
		}
		if !snap.leaves.Holds(key) {
			return true
		}
		if r, there := snap.pass(key, r); there {
			failed = emit(&wire.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value})
		}
		return failed == nil
	}))
	if failed != nil {
		return failed
	}
	if err != nil {
		return err
	}
	return snap.whole()
}

// A fold that finds nothing for foldSilence emits an older record, so that it is not taken for a stalled one. It reads
// the clock once in foldSkips records.
const (
	foldSilence = time.Second
	foldSkips   = 1024
)

// emitSince emits the records that are stamped at since or later, with tombstones.
func (f *folds) emitSince(ctx context.Context, since uint64, emit func(*wire.Item) error) (failed error) {
	if err := f.v.Idle(ctx); err != nil { // a tail has a write just before the store does
		return err
	}
	if err := f.v.Store.Sync(); err != nil || f.v.Store.MaxTime() < since {
		return err
	}
	var it wire.Item
	skipped, emitted := 0, time.Now()
	err := f.v.Store.Ascend(nil, f.env.Pacer.Paced(ctx, func(key []byte, r vnodes.Record) bool {
		if r.Stamp.Time < since {
			if skipped++; skipped%foldSkips != 0 || time.Since(emitted) < foldSilence {
				return true
			}
			emitted = time.Now()
		}
		it = wire.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value}
		if failed = ctx.Err(); failed == nil {
			failed = emit(&it)
		}
		return failed == nil
	}))
	if failed != nil {
		return failed
	}
	return err
}
