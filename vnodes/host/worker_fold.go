package host

import (
	"context"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A fold is a coverage query that the toolkit answers itself, whatever the service: with
// the vnode's records as they are at one moment, so that a backup of them can be made. Its
// body is one of
//
//	'T' tree            in which leaves does this copy differ from a copy with that tree: one item
//	'R' leaves          the records in these leaves
//	'R' leaves | tree   the same, if in all others it equals a copy with that tree, at the same moment; else CONFLICT
//
// Replicas' answers merge to the union of the leaves, or to the merged records.
const (
	foldDiffer  = 'T'
	foldRecords = 'R'
)

// FoldDiffer is the body of a fold whose one item's value is the set of leaves in which
// a partition differs from what has the tree t; see ParseLeaves.
func FoldDiffer(t *storage.Tree) []byte { return t.Append([]byte{foldDiffer}) }

// FoldRecords is the body of a fold whose items are a partition's records in leaves. If
// rest is not nil, the partition must equal what has that tree in all others: the fold fails
// with the code Conflict if a command has changed one of them meanwhile.
func FoldRecords(leaves *storage.Leaves, rest *storage.Tree) []byte {
	body := append([]byte{foldRecords}, leaves[:]...)
	if rest != nil {
		body = rest.Append(body)
	}
	return body
}

// fold answers c from the vnode's store.
func (v *vnode) fold(ctx context.Context, c *wire.CoverCall, emit func(*wire.Item) error) error {
	question, body := byte(0), c.Body
	if len(body) > 0 {
		question, body = body[0], body[1:]
	}
	switch question {
	case foldDiffer:
		var theirs storage.Tree
		if !theirs.Parse(body) {
			return wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(body))
		}
		leaves := storage.AllLeaves() // of hints: they are few, and tombstones among them are in no tree
		if c.For == "" {
			own, err := v.store.Tree()
			if err != nil {
				return err
			}
			leaves = storage.Differing(&theirs, &own)
		}
		return emit(&wire.Item{Key: []byte{foldDiffer}, Value: leaves[:]})
	case foldRecords:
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
func (v *vnode) foldSnapshot(ctx context.Context, snap *snapshot, emit func(*wire.Item) error) error {
	defer snap.end()
	if err := v.await(ctx, snap.begin); err != nil {
		return err
	}
	if err := snap.broken(); err != nil {
		return err
	}
	if err := v.store.Sync(); err != nil { // Ascend sees only durable records
		return err
	}
	var failed error
	err := v.store.Ascend(nil, func(key []byte, r vnodes.Record) bool {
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

// mergeFold merges what two copies have answered to a fold.
func (s *service) mergeFold(body []byte, a, b *vnodes.Item) (merged vnodes.Item, err error) {
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("%w: %v", errPanicked, why)
		}
	}()
	if len(body) > 0 && body[0] == foldDiffer {
		x, okX := storage.ParseLeaves(a.Value)
		y, okY := storage.ParseLeaves(b.Value)
		if !okX || !okY {
			return merged, wire.ErrBody
		}
		x.Add(&y)
		return vnodes.Item{Key: a.Key, Value: x[:]}, nil
	}
	r := s.merge(a.Key, recordOfItem(a), recordOfItem(b))
	return vnodes.Item{Key: a.Key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value}, nil
}

// recordOfItem is the record that a fold has emitted as it, whose memory it shares.
func recordOfItem(it *vnodes.Item) vnodes.Record {
	r := vnodes.Record{Stamp: it.Stamp, Value: it.Value}
	if it.Deleted {
		r.Flags = vnodes.FlagTombstone
	}
	if len(r.Value) == 0 {
		r.Value = nil
	}
	return r
}
