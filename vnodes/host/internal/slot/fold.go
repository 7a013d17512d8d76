package slot

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// fold answers c from the vnode's store.
func (v *Vnode) fold(ctx context.Context, c *wire.CoverCall, emit func(*wire.Item) error) error {
	question, body := byte(0), c.Body
	if len(body) > 0 {
		question, body = body[0], body[1:]
	}
	switch question {
	case service.FoldDiffer:
		var theirs storage.Tree
		if !theirs.Parse(body) {
			return wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(body))
		}
		leaves := storage.AllLeaves() // of hints: they are few, and tombstones among them are in no tree
		if c.For == "" {
			own, err := v.Store.Tree()
			if err != nil {
				return err
			}
			leaves = storage.Differing(&theirs, &own)
		}
		return emit(&wire.Item{Key: []byte{service.FoldDiffer}, Value: leaves[:]})
	case service.FoldRecords:
		leaves := body[:min(len(body), len(storage.Leaves{}))]
		snap := &snapshot{v: v, had: make(map[string]*vnodes.Record)}
		var ok bool
		if snap.leaves, ok = storage.ParseLeaves(leaves); !ok {
			return wire.Errorf(wire.BadRequest, "a set of leaves of %d bytes", len(leaves))
		}
		if body = body[len(leaves):]; len(body) > 0 {
			if snap.rest = new(storage.Tree); !snap.rest.Parse(body) {
				return wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(body))
			}
		}
		if len(c.After) > 0 {
			return wire.Errorf(wire.BadRequest, "records of one moment are not read in pieces")
		}
		return v.foldSnapshot(ctx, snap, emit)
	}
	return wire.Errorf(wire.NotSupported, "a fold of kind %q is of another version", question)
}

// foldSnapshot emits the snapshot's records.
func (v *Vnode) foldSnapshot(ctx context.Context, snap *snapshot, emit func(*wire.Item) error) error {
	defer snap.end()
	if err := v.Await(ctx, snap.begin); err != nil {
		return err
	}
	if err := snap.broken(); err != nil {
		return err
	}
	if err := v.Store.Sync(); err != nil { // Ascend sees only durable records
		return err
	}
	var failed error
	err := v.Store.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		if failed = ctx.Err(); failed != nil {
			return false
		}
		if !snap.leaves.Holds(key) {
			return true
		}
		if r, there := snap.pass(key, r); there {
			failed = emit(&wire.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value})
		}
		return failed == nil
	})
	if failed != nil {
		return failed
	}
	if err != nil {
		return err
	}
	return snap.whole()
}
