package storage

import (
	"bytes"
	"math"
	"slices"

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
	countBatch = 256            // lookups per acquisition of the lock
	countStep  = 8 * countBatch // some milliseconds of work
)

// Digest first counts the uncounted records. If the file is damaged the store fails.
func (s *diskStore) Digest() Digest {
	d, err := s.sums(nil)
	if err != nil {
		_ = s.fail(err)
	}
	return d
}

// countedBytes is the size of file up to which Estimate is exact: its lookups are cheap.
const countedBytes = 8 << 20

// Estimate is st.Digest for reports, without the sum. In a large file it looks up only some more of
// the unflushed records, since each may cost a read of the disk, and assumes that the rest are alike.
func Estimate(st Store) (d Digest) {
	s, ok := st.(*diskStore)
	if ok {
		s.mu.RLock()
		ok = s.use.size > countedBytes
		s.mu.RUnlock()
	}
	if !ok {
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
			d.sum(Digest{Records: scale(t.delta.Records), Live: scale(t.delta.Live), Bytes: min(scale(t.delta.Bytes), t.Bytes())})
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

// sums returns the digest and, if tree is not nil, the hash tree of the same snapshot.
func (s *diskStore) sums(tree *Tree) (Digest, error) {
	for {
		generation, err := s.fileTree(tree)
		if err != nil {
			return Digest{}, err
		}
		s.mu.RLock()
		d := s.state.digest
		uncounted := 0
		tables := [...]*table{s.immutable, s.active}
		for _, t := range tables {
			if t != nil {
				d.sum(t.delta)
				uncounted += t.uncounted()
			}
		}
		if uncounted == 0 && s.generation == generation {
			for _, t := range tables {
				if t != nil && tree != nil {
					tree.sum(t.tree)
				}
			}
			s.mu.RUnlock()
			return d, nil
		}
		s.mu.RUnlock()
		for _, immutable := range []bool{true, false} {
			s.awaitInstall()
			_, err := s.count(immutable, generation, math.MaxInt)
			s.installMu.RUnlock()
			if err != nil {
				d.Records += int64(uncounted) // the store must not look empty
				return d, err
			}
		}
	}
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
	s.mu.RLock()
	generation := s.generation
	s.mu.RUnlock()
	left := countStep
	for _, immutable := range []bool{true, false} {
		n, err := s.count(immutable, generation, left)
		if err != nil {
			_ = s.fail(err)
			return false
		}
		left -= n
		if left <= 0 {
			return true
		}
	}
	return false
}

// fileTree reads the file's hash tree, if tree is not nil, and returns the generation for which
// it is valid.
func (s *diskStore) fileTree(tree *Tree) (generation uint64, err error) {
	if tree != nil {
		s.awaitInstall()
		defer s.installMu.RUnlock()
	}
	s.mu.RLock()
	generation = s.generation
	empty := s.emptyFileLocked()
	s.mu.RUnlock()
	switch {
	case tree == nil:
		return generation, nil
	case empty:
		*tree = Tree{}
		return generation, nil
	}
	err = s.view(func(r *bolt.Reader) error { return readTree(r, tree) })
	return generation, s.nameError("read", err)
}

// uncounted is a key whose newest version is not in its memtable's delta yet.
type uncounted struct {
	number uint32
	key    []byte
	old    Digest
	known  bool // old, the replaced record, was found in the immutable memtable
}

// count counts about limit records of one memtable. It stops if the generation has changed. The
// caller read-locks installMu.
func (s *diskStore) count(immutable bool, generation uint64, limit int) (counted int, err error) {
	for from, more := 0, true; more && counted < limit; {
		var batch []uncounted
		batch, from, more = s.uncounted(immutable, generation, from)
		if len(batch) == 0 {
			continue
		}
		err := s.view(func(r *bolt.Reader) error {
			for i := range batch {
				if b := &batch[i]; !b.known {
					var err error
					if b.old, err = fileDigest(r, b.key); err != nil {
						return err
					}
				}
			}
			return nil
		})
		if err != nil {
			return counted, s.nameError("read", err)
		}
		counted += len(batch)
		s.mu.Lock()
		if t := s.memtable(immutable); s.generation == generation && t != nil {
			for i := range batch {
				b := &batch[i]
				// The key may have a newer version by now, which replaces the same record.
				if t.Mark(b.number) {
					t.count(b.key, b.old, t.Newest(b.number).Stored)
				}
			}
		} else {
			more = false
		}
		s.mu.Unlock()
	}
	return counted, nil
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
	if t == nil || s.generation != generation || t.uncounted() == 0 {
		return nil, 0, false
	}
	for next = from; next < t.Len() && len(batch) < countBatch; next++ {
		v := t.Newest(uint32(next))
		if v.Marked {
			continue
		}
		u := uncounted{number: uint32(next), key: bytes.Clone(v.Key)}
		if !immutable && s.immutable != nil {
			if v, ok := s.immutable.Latest(u.key); ok {
				u.old = digestOf(u.key, v.Stored)
				u.known = true
			}
		}
		batch = append(batch, u)
	}
	return batch, next, next < t.Len()
}

// fileDigest returns the digest of the file's record under key, zero if there is none.
func fileDigest(r *bolt.Reader, key []byte) (d Digest, err error) {
	err = r.Find(key, true, func(stored []byte) (err error) {
		d, err = verifiedDigest(key, stored)
		return err
	})
	return d, err
}
