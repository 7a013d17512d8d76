package fold

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Register makes it possible to fold the table's vnodes.
func Register(slots *slot.Table) {
	kept := new(atomic.Int64)
	recentBytes := new(atomic.Int64)
	slots.Register(func(v *slot.Vnode) slot.Observer {
		f := &folds{env: slots.Env, v: v, kept: kept, recentBytes: recentBytes}
		return slot.Observer{
			State: f,
			BeforeAppend: func(writes []storage.Write, done func(error)) func(error) {
				return f.noteRecent(writes, f.saveReplaced(writes, done))
			},
			BeforeInstall: func(storage.Store) error {
				f.forget()
				return nil
			},
			Stopped: f.forget,
		}
	})
}

// folds is the running folds of one vnode.
type folds struct {
	env       *env.Env
	v         *slot.Vnode
	kept      *atomic.Int64 // bytes in all snapshots of the node
	snapshots []*snapshot   // worker only

	recentBytes *atomic.Int64 // of the node
	recent      *recent       // worker only; may be nil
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
	case service.FoldRecent:
		return f.emitRecent(ctx, body, emit)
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

// coversAll reports whether the fold learns the store's whole hash tree.
func (s *selection) coversAll() bool {
	return len(s.prefix) == 0 && (s.rest != nil || s.leaves == storage.AllLeaves())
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
	snap := &snapshot{selection: want, of: f, had: make(map[string]*replaced)}
	defer snap.end()
	if want.coversAll() && c.For == "" {
		snap.since = &recent{total: f.recentBytes, items: make(map[string][]byte)}
	}
	if err := f.v.Await(ctx, snap.begin); err != nil {
		return err
	}
	if err := snap.broken(); err != nil {
		return err
	}
	if err := f.v.Store.Sync(); err != nil { // Ascend sees only durable records
		return err
	}
	out := emitter{emit: emit}
	s := scan.Scan{Pacer: f.env.Pacer, From: want.prefix, Blocks: true}
	s.Take = func(key []byte, now vnodes.Record) bool {
		if !bytes.HasPrefix(key, want.prefix) {
			return false
		}
		snap.scanned += len(key) + len(now.Value)
		if !want.leaves.Holds(key) {
			return true
		}
		then, existed := snap.pass(key, now)
		if !existed {
			return true
		}
		snap.tree.Note(key, &then)
		return out.send(ctx, key, then)
	}
	err := s.Run(ctx, f.v.Store)
	if err := cmp.Or(out.err, err); err != nil {
		return err
	}
	if err := snap.whole(); err != nil {
		return err
	}
	snap.complete = true
	return nil
}

// emitSince emits the records that are stamped at since or later, with tombstones.
func (f *folds) emitSince(ctx context.Context, since uint64, emit func(*wire.Item) error) error {
	if err := f.v.Idle(ctx); err != nil { // a write that a round's tail has missed may not be in the store yet
		return err
	}
	if err := f.v.Store.Sync(); err != nil || f.v.Store.MaxTime() < since {
		return err
	}
	out := emitter{emit: emit}
	send := func(key []byte, r vnodes.Record) bool { return out.send(ctx, key, r) }
	s := scan.Scan{
		Pacer: f.env.Pacer, Blocks: true, Take: send,
		Keep:      func(_ []byte, r *vnodes.Record) bool { return r.Stamp.Time >= since },
		KeepAlive: send, // this fold may emit older records too
	}
	err := s.Run(ctx, f.v.Store)
	return cmp.Or(out.err, err)
}

// emitter turns records into items.
type emitter struct {
	emit func(*wire.Item) error
	item wire.Item // one allocation for all
	err  error     // why send has reported false
}

func (e *emitter) send(ctx context.Context, key []byte, r vnodes.Record) bool {
	e.err = ctx.Err()
	if e.err != nil {
		return false
	}
	e.item = wire.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value}
	e.err = e.emit(&e.item)
	return e.err == nil
}
