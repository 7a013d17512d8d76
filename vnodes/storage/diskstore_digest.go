package storage

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/memtable"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// A store's digest and hash tree are those of its file plus a delta for each memtable. To count a
// new record, the one it replaces must be looked up in the file. That is deferred until Digest or
// Tree is called, or until the flush, so that writes do not pay for it.

// table is a memtable with its delta. The keys that are counted are marked.
type table struct {
	memtable.Table
	delta   Digest
	tree    *Tree  // delta of the hash tree; nil while nothing is counted
	maxTime uint64 // the store's maxTime at rotation
}

func newTable(pool *memtable.Pool) *table { return &table{Table: memtable.New(pool)} }

// free empties t. No reader may be left.
func (t *table) free() {
	t.Free()
	t.delta = Digest{}
	t.tree = nil
}

// setAll is Set for each of writes, in order.
func (t *table) setAll(writes []Write, at, durable wal.Position) {
	var keys [memtable.PrefetchKeys][]byte
	for part := range slices.Chunk(writes, len(keys)) {
		for i := range part {
			keys[i] = part[i].Key
		}
		t.Prefetch(keys[:len(part)])
		for i, key := range keys[:len(part)] {
			if old, stored := t.Set(key, &part[i].Record, at, durable); old != nil {
				t.count(key, digestOf(key, old), stored)
			}
		}
	}
}

// count adds to the delta that stored replaces a record with the digest old.
func (t *table) count(key []byte, old Digest, stored []byte) {
	if t.tree == nil {
		t.tree = new(Tree)
	}
	count := tally{&t.delta, t.tree}
	count.remove(key, old)
	count.add(key, digestOf(key, stored))
}

func (t *table) uncounted() int { return t.Len() - t.Marked() }

// uncount discards the delta.
func (t *table) uncount() {
	if t.tree != nil {
		t.UnmarkAll()
		t.delta = Digest{}
		t.tree = nil
	}
}

const (
	countBatch   = 256            // lookups per acquisition of the lock
	countStep    = 8 * countBatch // some milliseconds of work
	countReaders = 8              // lookups at a time in a large file; on a busy disk, one alone is slower than the writers
)

// Digest first counts the uncounted records. If the file is damaged the store fails.
func (s *diskStore) Digest() Digest {
	d, err := s.sums(nil)
	if err != nil {
		_ = s.fail(err)
	}
	return d
}

// Estimate is st.Digest for plans and transfers, without the sum. In a large file it looks up only some more of
// the unflushed records, since each may cost a read of the disk, and assumes that the rest are alike.
func Estimate(st Store) (d Digest) {
	s, ok := st.(*diskStore)
	if !ok || !s.IsLarge() {
		d = st.Digest()
		d.Sum = 0
		return d
	}
	s.countSample()
	s.mu.RLock()
	defer s.mu.RUnlock()
	d = s.state.digest
	for _, t := range [...]*table{s.immutable, s.active} {
		if t != nil && t.Marked() > 0 {
			scale := func(n int64) int64 {
				return int64(float64(n) * (float64(t.Len()) / float64(t.Marked())))
			}
			added := t.delta.Bytes + plausible(scale(t.delta.Bytes)-t.delta.Bytes, t.Bytes())
			d.sum(Digest{Records: scale(t.delta.Records), Live: scale(t.delta.Live), Bytes: min(added, t.Bytes())})
		}
	}
	return Digest{Records: d.Records, Live: max(d.Live, 0), Bytes: max(d.Bytes, 0)}
}

// countSample counts one batch of each memtable, unless a flush is changing the file.
func (s *diskStore) countSample() {
	if !s.installMu.TryRLock() {
		return
	}
	defer s.installMu.RUnlock()
	s.mu.RLock()
	generation := s.generation
	s.mu.RUnlock()
	for _, immutable := range []bool{true, false} {
		if _, err := s.count(immutable, generation, countBatch); err != nil {
			_ = s.fail(err)
		}
	}
}

// Tree counts as Digest does.
func (s *diskStore) Tree() (t Tree, err error) {
	if _, err = s.sums(&t); err != nil {
		err = s.fail(err)
	}
	return t, err
}

// sums returns the digest and, if tree is not nil, the hash tree of the same snapshot. It ends however fast the store
// is written, because it looks up only the keys that are uncounted at one moment.
func (s *diskStore) sums(tree *Tree) (Digest, error) {
	s.mu.RLock()
	d := s.countedLocked(nil)
	left := s.uncountedLocked()
	s.mu.RUnlock()
	if left == 0 && tree == nil {
		return d, nil
	}
	d.Records += int64(left) // after an error the store must not look empty
	s.awaitInstall()
	defer s.installMu.RUnlock()
	if err := s.fileTree(tree); err != nil {
		return d, err
	}
	if left > countStep { // writers would wait too long for a snapshot of so many
		if _, err := s.countUpTo(left); err != nil {
			return d, err
		}
	}
	exact, err := s.snapshotSums(tree)
	if err != nil {
		return d, err
	}
	return exact, nil
}

// snapshotSums adds the memtables to the file's tree, which may be nil, and returns the digest. The caller read-locks
// installMu, so the file stays as it is.
func (s *diskStore) snapshotSums(tree *Tree) (Digest, error) {
	s.mu.RLock()
	generation := s.generation
	d := s.countedLocked(tree)
	older, _ := s.listUncounted(s.immutable, 0, math.MaxInt, true)
	newer, _ := s.listUncounted(s.active, 0, math.MaxInt, true)
	s.mu.RUnlock()
	if err := cmp.Or(s.lookUp(older), s.lookUp(newer)); err != nil {
		return d, err
	}
	if tree == nil {
		tree = new(Tree)
	}
	count := tally{&d, tree}
	for _, u := range slices.Concat(older, newer) {
		count.remove(u.key, u.old)
		count.add(u.key, u.now)
	}
	s.mark(true, generation, older)
	s.mark(false, generation, newer)
	return d, nil
}

// countedLocked returns the digest of the file and the counted records, and adds these records to tree unless that is
// nil. The caller holds mu.
func (s *diskStore) countedLocked(tree *Tree) Digest {
	d := s.state.digest
	for _, t := range [...]*table{s.immutable, s.active} {
		if t == nil {
			continue
		}
		d.sum(t.delta)
		if tree != nil {
			tree.sum(t.tree)
		}
	}
	return d
}

// uncountedLocked is the number of keys that countedLocked leaves out. The caller holds mu.
func (s *diskStore) uncountedLocked() int {
	if s.immutable == nil {
		return s.active.uncounted()
	}
	return s.active.uncounted() + s.immutable.uncounted()
}

// awaitInstall read-locks installMu. An update that holds it is hurried meanwhile.
func (s *diskStore) awaitInstall() {
	s.flushWaiters.Add(1)
	defer s.flushWaiters.Add(-1)
	s.installMu.RLock()
}

// CountSome implements Counter. It does not wait for a flush.
func (s *diskStore) CountSome() (more bool) {
	if !s.installMu.TryRLock() {
		return false
	}
	defer s.installMu.RUnlock()
	n, err := s.countUpTo(countStep)
	if err != nil {
		_ = s.fail(err)
	}
	return err == nil && n >= countStep
}

// countUpTo counts about limit records of both memtables. The caller read-locks installMu.
func (s *diskStore) countUpTo(limit int) (counted int, err error) {
	s.mu.RLock()
	generation := s.generation
	s.mu.RUnlock()
	older, err := s.count(true, generation, limit)
	if err != nil {
		return older, err
	}
	newer, err := s.count(false, generation, limit-older)
	return older + newer, err
}

// fileTree reads the file's hash tree into an empty tree, unless that is nil. The caller read-locks installMu.
func (s *diskStore) fileTree(tree *Tree) error {
	s.mu.RLock()
	empty := s.emptyFileLocked()
	s.mu.RUnlock()
	if tree == nil || empty {
		return nil
	}
	return s.nameError("read", s.view(func(r *bolt.Reader) error { return readTree(r, tree) }))
}

// uncounted is a key whose newest version is not in its memtable's delta yet.
type uncounted struct {
	number uint32
	key    []byte
	now    Digest // of that version; only in a snapshot
	old    Digest
	known  bool // old, the replaced record, needs no lookup in the file
}

// count counts about limit records of one memtable. It stops if the generation has changed. The
// caller read-locks installMu.
func (s *diskStore) count(immutable bool, generation uint64, limit int) (counted int, err error) {
	for from, more := 0, true; more && counted < limit; {
		var batch []uncounted
		batch, from, more = s.uncounted(immutable, generation, from)
		if err := s.lookUp(batch); err != nil {
			return counted, err
		}
		counted += len(batch)
		s.mark(immutable, generation, batch)
	}
	return counted, nil
}

// lookUp finds the records that batch replaces in the file. The caller read-locks installMu.
func (s *diskStore) lookUp(batch []uncounted) error {
	if !slices.ContainsFunc(batch, func(u uncounted) bool { return !u.known }) {
		return nil
	}
	lookUpEvery := func(first, step int) error {
		return s.nameError("read", s.view(func(r *bolt.Reader) (err error) {
			for i := first; i < len(batch) && err == nil; i += step {
				if b := &batch[i]; !b.known {
					b.old, err = fileDigest(r, b.key)
				}
			}
			return err
		}))
	}
	if !s.IsLarge() {
		return lookUpEvery(0, 1)
	}
	readers := min(len(batch), countReaders)
	return parallel.For(context.Background(), readers, readers, func(_ context.Context, i int) error { return lookUpEvery(i, readers) })
}

// mark adds keys that were looked up to their memtable's delta, unless the generation has changed.
func (s *diskStore) mark(immutable bool, generation uint64, batch []uncounted) {
	if len(batch) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.memtable(immutable)
	if s.generation != generation || t == nil {
		return
	}
	for i := range batch {
		b := &batch[i]
		// The key may have a newer version by now, which replaces the same record.
		if t.Mark(b.number) {
			t.count(b.key, b.old, t.Newest(b.number).Stored)
		}
	}
}

// memtable is the immutable memtable or the active one. The caller holds mu.
func (s *diskStore) memtable(immutable bool) *table {
	if immutable {
		return s.immutable
	}
	return s.active
}

// uncounted returns up to countBatch uncounted keys, starting at key number from.
func (s *diskStore) uncounted(immutable bool, generation uint64, from int) (batch []uncounted, next int, more bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.memtable(immutable)
	if t == nil || s.generation != generation {
		return nil, 0, false
	}
	batch, next = s.listUncounted(t, from, countBatch, false)
	return batch, next, len(batch) == countBatch
}

// listUncounted returns up to most uncounted keys of t, which may be nil. The caller holds mu.
func (s *diskStore) listUncounted(t *table, from, most int, snapshot bool) (batch []uncounted, next int) {
	if t == nil || t.uncounted() == 0 {
		return nil, 0
	}
	for next = from; next < t.Len() && len(batch) < most; next++ {
		v := t.Newest(uint32(next))
		if v.Marked {
			continue
		}
		u := uncounted{number: uint32(next), key: bytes.Clone(v.Key), known: s.emptyFileLocked()}
		if snapshot {
			u.now = digestOf(v.Key, v.Stored)
		}
		if t == s.active && s.immutable != nil {
			if v, ok := s.immutable.Latest(u.key); ok {
				u.old = digestOf(u.key, v.Stored)
				u.known = true
			}
		}
		batch = append(batch, u)
	}
	return batch, next
}

// fileDigest returns the digest of the file's record under key, zero if there is none.
func fileDigest(r *bolt.Reader, key []byte) (d Digest, err error) {
	err = r.Find(key, true, func(stored []byte) (err error) {
		d, err = verifiedDigest(key, stored)
		return err
	})
	return d, err
}
