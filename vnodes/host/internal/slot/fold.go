package slot

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"sync"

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
		return v.foldSnapshot(ctx, c, snap, emit)
	case service.FoldPrefix:
		return v.foldSnapshot(ctx, c, &snapshot{v: v, had: make(map[string]*vnodes.Record), leaves: storage.AllLeaves(), prefix: body}, emit)
	case service.FoldSince:
		if len(body) == 8 {
			return v.foldSince(ctx, binary.BigEndian.Uint64(body), emit)
		}
	}
	return wire.Errorf(wire.NotSupported, "a fold of kind %q is of another version", question)
}

// foldSnapshot emits the snapshot's records.
func (v *Vnode) foldSnapshot(ctx context.Context, c *wire.CoverCall, snap *snapshot, emit func(*wire.Item) error) error {
	if len(c.After) > 0 {
		return wire.Errorf(wire.BadRequest, "records of one moment are not read in pieces")
	}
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
	err := v.Store.Ascend(snap.prefix, v.env.Pacer.Paced(ctx, func(key []byte, r vnodes.Record) bool {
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

// maxSnapshotBytes bounds the replaced records that all snapshots of a node keep.
const maxSnapshotBytes = 64 << 20

// snapshot lets a fold see the records as they were when it began, without a long read
// transaction: a write to a key that the fold has not reached yet first saves the old record
// here.
type snapshot struct {
	v      *Vnode
	leaves storage.Leaves
	prefix []byte        // of the keys
	rest   *storage.Tree // what all other leaves must be; nil for anything

	mu    sync.Mutex                // held for a few instructions, and while a record is read that is about to be replaced
	ended bool                      // nobody looks any more
	at    []byte                    // the last key that the fold has read
	had   map[string]*vnodes.Record // old records of keys after at; nil if there was none
	bytes int64
	err   error // why the snapshot is invalid
}

// begin takes the snapshot. Worker only.
func (snap *snapshot) begin(v *Vnode) {
	v.snapshots = append(v.snapshots, snap)
	if snap.rest == nil {
		return
	}
	// This is cheap: the caller has just asked for the tree.
	own, err := v.Store.Tree()
	changed := storage.Differing(&own, snap.rest)
	if v.ID.Fallback != "" && v.Store.Digest().Records > 0 {
		changed = storage.AllLeaves() // also of tombstones, which are in no tree
	}
	snap.mu.Lock()
	defer snap.mu.Unlock()
	if changed.Add(&snap.leaves); err == nil && changed != snap.leaves {
		err = wire.Errorf(wire.Conflict, "partition %d has changed in more leaves meanwhile", v.ID.Partition)
	}
	snap.err = err
}

// end lets go of what was kept. It may be called without begin.
func (snap *snapshot) end() {
	snap.mu.Lock()
	defer snap.mu.Unlock()
	snap.ended, snap.had = true, nil
	snap.v.table.snapshotBytes.Add(-snap.bytes)
}

// saveForSnapshots has all folds keep what writes are about to replace. Worker only.
func (v *Vnode) saveForSnapshots(writes []storage.Write) {
	v.snapshots = slices.DeleteFunc(v.snapshots, func(snap *snapshot) bool { return !snap.keep(writes) })
}

// keep saves the records that writes replace; false if the snapshot has ended. Worker only.
func (snap *snapshot) keep(writes []storage.Write) bool {
	snap.mu.Lock()
	defer snap.mu.Unlock()
	if snap.ended || snap.err != nil {
		return false
	}
	for i := range writes {
		key := writes[i].Key
		if _, kept := snap.had[string(key)]; kept || bytes.Compare(key, snap.at) <= 0 || !bytes.HasPrefix(key, snap.prefix) || !snap.leaves.Holds(key) {
			continue
		}
		old, ok, err := snap.v.Store.Latest(key)
		if err != nil {
			snap.err = err
			return false
		}
		n := int64(len(key) + len(old.Value) + 128)
		snap.bytes += n
		if snap.v.table.snapshotBytes.Add(n) > maxSnapshotBytes {
			snap.err = wire.Errorf(wire.Overload, "over %d MiB were overwritten while the records of partition %d were read: read fewer partitions at a time, or when less is written",
				maxSnapshotBytes>>20, snap.v.ID.Partition)
			return false
		}
		snap.had[string(key)] = nil
		if ok {
			snap.had[string(key)] = &old
		}
	}
	return true
}

// pass advances to key, whose current record is r, and returns the snapshot's record.
func (snap *snapshot) pass(key []byte, r vnodes.Record) (then vnodes.Record, there bool) {
	snap.mu.Lock()
	defer snap.mu.Unlock()
	snap.at = append(snap.at[:0], key...)
	old, kept := snap.had[string(key)]
	if !kept {
		return r, true
	}
	delete(snap.had, string(key))
	if old == nil {
		return r, false
	}
	return *old, true
}

// broken reports why the snapshot is invalid.
func (snap *snapshot) broken() error {
	snap.mu.Lock()
	defer snap.mu.Unlock()
	return snap.err
}

// whole returns nil if the finished fold has seen the entire snapshot.
func (snap *snapshot) whole() error {
	snap.mu.Lock()
	defer snap.mu.Unlock()
	if snap.err != nil {
		return snap.err
	}
	for _, old := range snap.had {
		if old != nil && !old.Deleted() {
			return wire.Errorf(wire.Unavailable, "a record of partition %d was deleted while the others were read, and is gone for good already", snap.v.ID.Partition)
		}
	}
	return nil
}
