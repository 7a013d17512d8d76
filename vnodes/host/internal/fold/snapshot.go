package fold

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/tuning"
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

	mu    sync.Mutex           // held for a few instructions, and while a record is read that is about to be replaced
	ended bool                 // nobody looks any more
	at    []byte               // the last key that the fold has read
	had   map[string]*replaced // of keys after at
	bytes int64
	err   error // why the snapshot is invalid
}

// replaced is what a key had when the snapshot began.
type replaced struct {
	read    func() // if not nil, the other fields are set once it has returned
	record  vnodes.Record
	existed bool
}

// replacedBytes is about its memory, besides key and value.
const replacedBytes = 128

// get must be called without the snapshot's mu. If the read fails, the snapshot becomes invalid.
func (old *replaced) get() (r vnodes.Record, existed bool) {
	if old.read != nil {
		old.read()
	}
	return old.record, old.existed
}

// begin takes the snapshot.
func (snap *snapshot) begin(v slot.Turn) {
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
	if !snap.complete || int64(snap.scanned) < tuning.Of(snap.of.env.Config.Files).RereadBytes() {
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

// keep saves the records that writes replace; false if the snapshot has ended. Worker only.
func (snap *snapshot) keep(writes []storage.Write) bool {
	snap.mu.Lock()
	defer snap.mu.Unlock()
	for i := 0; i < len(writes) && snap.valid(); i++ {
		key := writes[i].Key
		if snap.had[string(key)] == nil && bytes.Compare(key, snap.at) > 0 && snap.holds(key) {
			snap.save(key)
		}
	}
	return snap.valid()
}

// valid reports whether anybody still needs old records. mu is held.
func (snap *snapshot) valid() bool { return !snap.ended && snap.err == nil }

// save saves the record under key, now or later. mu is held.
func (snap *snapshot) save(key []byte) {
	store, old := snap.of.v.Store, new(replaced)
	snap.had[string(key)] = old
	snap.charge(len(key) + replacedBytes)
	set := func(r vnodes.Record, existed bool, err error) {
		snap.err = cmp.Or(snap.err, err)
		if snap.valid() {
			old.record, old.existed = r, existed
			snap.charge(len(r.Value))
		}
	}
	old.read = store.PostponeLatest(key, func(r vnodes.Record, existed bool, err error) {
		snap.mu.Lock()
		defer snap.mu.Unlock()
		set(r, existed, err)
	})
	if old.read == nil {
		set(store.Latest(key))
	}
}

// charge accounts for n more bytes, and makes the snapshot invalid if they are too many. mu is held.
func (snap *snapshot) charge(n int) {
	snap.bytes += int64(n)
	total := snap.of.kept.Add(int64(n))
	if total > maxSnapshotBytes {
		snap.err = wire.Errorf(wire.Overload, "over %d MiB were overwritten while the records of partition %d were read: read fewer partitions at a time, or when less is written",
			maxSnapshotBytes>>20, snap.of.v.ID.Partition)
	}
}

// pass advances to key, whose current record is r, and returns the snapshot's record.
func (snap *snapshot) pass(key []byte, r vnodes.Record) (then vnodes.Record, there bool) {
	snap.mu.Lock()
	snap.at = append(snap.at[:0], key...)
	old := snap.had[string(key)]
	delete(snap.had, string(key))
	snap.mu.Unlock()
	if old == nil {
		return r, true
	}
	return old.get()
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
	unseen := slices.Collect(maps.Values(snap.had))
	snap.mu.Unlock()
	for _, old := range unseen {
		if r, existed := old.get(); existed && !r.Deleted() {
			return cmp.Or[error](snap.broken(),
				wire.Errorf(wire.Unavailable, "a record of partition %d was deleted while the others were read, and is gone for good already", snap.of.v.ID.Partition))
		}
	}
	return snap.broken()
}
