package storage

import "math"

// A store's digest and hash tree are those of its file plus a delta for each memtable. To count a
// new record, the one it replaces must be looked up in the file. That is deferred until Digest or
// Tree is called, or until the flush, so that writes do not pay for it.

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
	for _, t := range [...]*memtable{s.immutable, s.active} {
		if t != nil && t.uncounted < len(t.keys) {
			scale := func(n int64) int64 {
				return int64(float64(n) * (float64(len(t.keys)) / float64(len(t.keys)-t.uncounted)))
			}
			d.sum(Digest{Records: scale(t.delta.Records), Live: scale(t.delta.Live), Bytes: min(scale(t.delta.Bytes), t.bytes)})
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
		d, uncounted := s.state.digest, 0
		tables := [...]*memtable{s.immutable, s.active}
		for _, t := range tables {
			if t != nil {
				d.sum(t.delta)
				uncounted += t.uncounted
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
		if left -= n; left <= 0 {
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
	generation, empty := s.generation, s.emptyFileLocked()
	s.mu.RUnlock()
	switch {
	case tree == nil:
		return generation, nil
	case empty:
		*tree = Tree{}
		return generation, nil
	}
	err = s.view(func(r *boltReader) error { return readTree(r.tx, tree) })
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
		err := s.view(func(r *boltReader) error {
			for i := range batch {
				if b := &batch[i]; !b.known {
					var err error
					if b.old, err = r.digest(b.key); err != nil {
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
				if p := t.keys[b.number]; !t.version(p).counted {
					t.count(b.key, p, b.old)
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
func (s *diskStore) memtable(immutable bool) *memtable {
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
	if t == nil || s.generation != generation || t.uncounted == 0 {
		return nil, 0, false
	}
	for next = from; next < len(t.keys) && len(batch) < countBatch; next++ {
		v := t.newest(uint32(next))
		if v.counted {
			continue
		}
		u := uncounted{number: uint32(next), key: append([]byte(nil), v.key...)}
		if !immutable {
			if v, ok := s.immutable.latest(u.key); ok {
				u.old, u.known = digestOf(u.key, v.stored), true
			}
		}
		batch = append(batch, u)
	}
	return batch, next, next < len(t.keys)
}

// digest returns the digest of the file's record under key, zero if there is none.
func (r *boltReader) digest(key []byte) (d Digest, err error) {
	buf := pageBuffers.Get().(*pageBuffer)
	defer pageBuffers.Put(buf)
	stored, had, err := r.find(key, buf, true)
	if !had {
		return d, err
	}
	record, err := parseRecord(key, stored)
	if err == nil {
		d = recordDigest(key, &record)
	}
	return d, err
}
