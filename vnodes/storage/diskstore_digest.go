package storage

import "math"

// The digest, and the hash tree, are kept as those of the file and what each table
// changes in them; the tree of the file stays in the file. To
// know what a new record replaces costs a search in the file, so nobody looks
// until somebody asks for one of them, or a checkpoint comes by there.

const (
	countBatch = 256            // for how many records the file is searched between two locks
	countStep  = 8 * countBatch // some milliseconds of work
)

// Digest counts what has come since it was last asked for, or since the last
// checkpoint. If the file is damaged the store fails.
func (s *diskStore) Digest() Digest {
	d, err := s.sums(nil)
	if err != nil {
		_ = s.fail(err)
	}
	return d
}

// Tree counts as Digest does.
func (s *diskStore) Tree() (t Tree, err error) {
	if _, err = s.sums(&t); err != nil {
		err = s.fail(err)
	}
	return t, err
}

// sums is the digest, and sets tree, if that is not nil, as of one moment.
func (s *diskStore) sums(tree *Tree) (Digest, error) {
	for {
		turns, err := s.fileTree(tree)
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
		if uncounted == 0 && s.generation == turns {
			for _, t := range tables {
				if t != nil && tree != nil {
					tree.sum(t.tree)
				}
			}
			s.mu.RUnlock()
			return d, nil
		}
		s.mu.RUnlock()
		for _, frozen := range []bool{true, false} {
			s.installMu.RLock()
			_, err := s.count(frozen, turns, math.MaxInt)
			s.installMu.RUnlock()
			if err != nil {
				d.Records += int64(uncounted) // nobody must take it for empty
				return d, err
			}
		}
	}
}

// CountSome implements counter. It waits for no checkpoint.
func (s *diskStore) CountSome() (more bool) {
	if !s.installMu.TryRLock() {
		return false
	}
	defer s.installMu.RUnlock()
	s.mu.RLock()
	turns := s.generation
	s.mu.RUnlock()
	left := countStep
	for _, frozen := range []bool{true, false} {
		n, err := s.count(frozen, turns, left)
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

// fileTree sets tree, if that is not nil, to the one of the file, and tells at which
// turn: until the next one it and the tables belong together.
func (s *diskStore) fileTree(tree *Tree) (turns uint64, err error) {
	if tree != nil {
		s.installMu.RLock()
		defer s.installMu.RUnlock()
	}
	s.mu.RLock()
	turns, empty := s.generation, s.emptyFileLocked()
	s.mu.RUnlock()
	switch {
	case tree == nil:
		return turns, nil
	case empty:
		*tree = Tree{}
		return turns, nil
	}
	err = s.view(func(r *boltReader) error { return readTree(r.tx, tree) })
	return turns, s.nameError("read", err)
}

// uncounted is a key whose newest version is not in its table's delta, and what it
// lies over if that is not in the file.
type uncounted struct {
	number uint32
	key    []byte
	old    Digest
	known  bool // old is
}

// count counts the records of the frozen or the active table, most of them or a few more,
// unless there has been a change of places since. The caller read-holds landing.
func (s *diskStore) count(frozen bool, turns uint64, most int) (counted int, err error) {
	for from, more := 0, true; more && counted < most; {
		var batch []uncounted
		batch, from, more = s.uncounted(frozen, turns, from)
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
		if t := s.memtable(frozen); s.generation == turns && t != nil {
			for i := range batch {
				b := &batch[i]
				// It may be a newer version by now, which replaces the same.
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

// memtable is the frozen table or the active one. The caller holds mu.
func (s *diskStore) memtable(frozen bool) *memtable {
	if frozen {
		return s.immutable
	}
	return s.active
}

// uncounted is up to countAtOnce keys with numbers from on, and where to go on.
func (s *diskStore) uncounted(frozen bool, turns uint64, from int) (batch []uncounted, next int, more bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.memtable(frozen)
	if t == nil || s.generation != turns || t.uncounted == 0 {
		return nil, 0, false
	}
	for next = from; next < len(t.keys) && len(batch) < countBatch; next++ {
		v := t.newest(uint32(next))
		if v.counted {
			continue
		}
		u := uncounted{number: uint32(next), key: append([]byte(nil), v.key...)}
		if !frozen {
			if v, ok := s.immutable.latest(u.key); ok {
				u.old, u.known = digestOf(u.key, v.stored), true
			}
		}
		batch = append(batch, u)
	}
	return batch, next, next < len(t.keys)
}

// digest is the digest of the record under key in a file, of none if there is none.
func (r *boltReader) digest(key []byte) (d Digest, err error) {
	stored, had, err := r.pages.find(key)
	if !had {
		return d, err
	}
	record, err := parseRecord(key, stored)
	if err == nil {
		d = recordDigest(key, &record)
	}
	return d, err
}
