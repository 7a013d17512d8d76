package fold

import (
	"bytes"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// maxSnapshotBytes bounds the replaced records that all snapshots of a node keep.
const maxSnapshotBytes = 64 << 20

// snapshot lets a fold see the records as they were when it began, without a long read
// transaction: a write to a key that the fold has not reached yet first saves the old record
// here.
type snapshot struct {
	selection
	of    *folds
	since *recent // what is written after it; nil if the fold reads only a part

	// Of the fold's goroutine.
	tree     storage.Tree // of the emitted records
	scanned  int          // bytes
	complete bool

	mu    sync.Mutex                // held for a few instructions, and while a record is read that is about to be replaced
	ended bool                      // nobody looks any more
	at    []byte                    // the last key that the fold has read
	had   map[string]*vnodes.Record // old records of keys after at; nil if there was none
	bytes int64
	err   error // why the snapshot is invalid
}

// begin takes the snapshot. Worker only.
func (snap *snapshot) begin(v *slot.Vnode) {
	snap.of.snapshots = append(snap.of.snapshots, snap)
	if snap.since != nil {
		snap.of.remember(snap.since)
	}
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
	changed.Add(&snap.leaves)
	if err == nil && changed != snap.leaves {
		err = wire.Errorf(wire.Conflict, "partition %d has changed in more leaves meanwhile", v.ID.Partition)
	}
	snap.err = err
}

// end lets go of what was kept. It may be called without begin.
func (snap *snapshot) end() {
	snap.endRecent()
	snap.mu.Lock()
	defer snap.mu.Unlock()
	snap.ended = true
	snap.had = nil
	snap.of.kept.Add(-snap.bytes)
}

// endRecent gives the later writes the snapshot's hash tree, if they are worth keeping.
func (snap *snapshot) endRecent() {
	if snap.since == nil {
		return
	}
	if !snap.complete || snap.scanned < leastScanBytes {
		snap.since.drop()
		return
	}
	var tree storage.Tree
	if snap.rest != nil {
		tree = *snap.rest
	}
	tree.Take(&snap.tree, &snap.leaves)
	snap.since.setTree(&tree)
}

// saveReplaced has all snapshots keep what writes are about to replace, and forgets those that have ended. Worker only.
func (f *folds) saveReplaced(writes []storage.Write, done func(error)) func(error) {
	running := f.snapshots[:0]
	for _, snap := range f.snapshots {
		goesOn := snap.keep(writes)
		if goesOn {
			running = append(running, snap)
		}
	}
	clear(f.snapshots[len(running):])
	f.snapshots = running
	return done
}

// needs reports whether the record under key must be saved before it is replaced. mu is held.
func (snap *snapshot) needs(key []byte) bool {
	_, kept := snap.had[string(key)]
	return !snap.ended && !kept && bytes.Compare(key, snap.at) > 0 && snap.holds(key)
}

// affectedBy returns the writes whose records must be saved.
func (snap *snapshot) affectedBy(writes []storage.Write) (some []storage.Write) {
	snap.mu.Lock()
	defer snap.mu.Unlock()
	for i := range writes {
		if snap.needs(writes[i].Key) {
			some = append(some, writes[i])
		}
	}
	return some
}

// keep saves the records that writes replace; false if the snapshot has ended. Worker only.
func (snap *snapshot) keep(writes []storage.Write) bool {
	writes = snap.affectedBy(writes)
	snap.of.v.Store.PrefetchReplaced(writes) // the fold goes on meanwhile
	snap.mu.Lock()
	defer snap.mu.Unlock()
	if snap.ended || snap.err != nil {
		return false
	}
	for i := range writes {
		key := writes[i].Key
		if !snap.needs(key) {
			continue
		}
		old, ok, err := snap.of.v.Store.Latest(key)
		if err != nil {
			snap.err = err
			return false
		}
		n := int64(len(key) + len(old.Value) + 128)
		snap.bytes += n
		total := snap.of.kept.Add(n)
		if total > maxSnapshotBytes {
			snap.err = wire.Errorf(wire.Overload, "over %d MiB were overwritten while the records of partition %d were read: read fewer partitions at a time, or when less is written",
				maxSnapshotBytes>>20, snap.of.v.ID.Partition)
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
			return wire.Errorf(wire.Unavailable, "a record of partition %d was deleted while the others were read, and is gone for good already", snap.of.v.ID.Partition)
		}
	}
	return nil
}
