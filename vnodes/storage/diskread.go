package storage

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/vnodes"
)

func (s *diskStore) Latest(key []byte) (vnodes.Record, bool, error) {
	s.mu.RLock()
	v, ok := s.active.latest(key)
	if !ok {
		v, ok = s.immutable.latest(key)
	}
	if ok {
		defer s.mu.RUnlock()
		return found(key, v)
	}
	empty := s.emptyFileLocked()
	s.mu.RUnlock()
	return s.inFile(key, empty)
}

// LatestIn implements scratchStore.
func (s *diskStore) LatestIn(key []byte, scratch *[]byte) (vnodes.Record, bool, error) {
	s.mu.RLock()
	v, ok := s.active.latest(key)
	if !ok {
		v, ok = s.immutable.latest(key)
	}
	if ok {
		defer s.mu.RUnlock()
		r, err := parseRecord(key, v.stored)
		if n := len(r.Value); n > maxScratch {
			r.Value = bytes.Clone(r.Value)
		} else if n > 0 {
			*scratch = append((*scratch)[:0], r.Value...)
			r.Value = *scratch
		}
		return r, err == nil, err
	}
	empty := s.emptyFileLocked()
	s.mu.RUnlock()
	return s.inFile(key, empty)
}

// LatestStamp implements scratchStore.
func (s *diskStore) LatestStamp(key []byte) (vnodes.Stamp, error) {
	s.mu.RLock()
	v, ok := s.active.latest(key)
	if !ok {
		v, ok = s.immutable.latest(key)
	}
	newest, empty := s.maxTime, s.emptyFileLocked()
	if ok {
		defer s.mu.RUnlock()
		return recordOf(v.stored).Stamp, nil // the disk has had no part in it
	}
	s.mu.RUnlock()
	if empty {
		return vnodes.Stamp{}, nil
	}
	var stamp vnodes.Stamp
	err := s.view(func(b *boltReader) error {
		stored, ok, err := b.pages.find(key)
		if ok {
			stamp, err = stampOf(key, stored, newest)
		}
		return err
	})
	return stamp, s.nameError("read", err)
}

// stampOf is the stamp of the record under key. All of a record is verified only if it is
// short, or if its time is not one that its store can have: newest is the latest of those.
func stampOf(key, stored []byte, newest uint64) (vnodes.Stamp, error) {
	if len(stored) > recordHeader+maxScratch {
		if stamp := recordOf(stored).Stamp; stamp.Time <= newest {
			return stamp, nil
		}
	}
	r, err := parseRecord(key, stored)
	return r.Stamp, err
}

func (s *diskStore) Get(key []byte) (vnodes.Record, bool, error) {
	s.mu.RLock()
	if s.closed {
		s.mu.RUnlock()
		return vnodes.Record{}, false, ErrClosed
	}
	durable := s.disk.log.Durable()
	v, ok := s.active.visible(key, durable)
	if !ok {
		v, ok = s.immutable.visible(key, durable)
	}
	if ok {
		defer s.mu.RUnlock()
		return found(key, v)
	}
	empty := s.emptyFileLocked()
	s.mu.RUnlock()
	return s.inFile(key, empty)
}

// emptyFileLocked reports whether the file surely has no records: it is not opened
// to find nothing, since a new node has many such. The caller holds mu.
func (s *diskStore) emptyFileLocked() bool {
	return s.loaded && !s.closed && s.state.digest.Records == 0
}

// found is the caller's own copy of v, which is under key.
func found(key []byte, v version) (vnodes.Record, bool, error) {
	r, err := cloneRecord(key, v.stored)
	return r, err == nil, err
}

// inFile is what the file holds under key, unless it is empty.
func (s *diskStore) inFile(key []byte, empty bool) (r vnodes.Record, ok bool, err error) {
	if empty {
		return vnodes.Record{}, false, nil
	}
	err = s.view(func(b *boltReader) error {
		var stored []byte
		if stored, ok, err = b.pages.find(key); ok {
			r, err = cloneRecord(key, stored)
		}
		return err
	})
	if err != nil {
		return vnodes.Record{}, false, s.nameError("read", err)
	}
	return r, ok, nil
}

// view runs fn in a read transaction of the file.
func (s *diskStore) view(fn func(r *boltReader) error) error {
	return s.file.use(s, func(f *boltFile) error { return f.view(fn) })
}

func (s *diskStore) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return ascend(from, s.fill, fn)
}

// fill copies the durable records from key on into c: those of the tables, then
// those of the file between them, unless a checkpoint has come in between.
func (s *diskStore) fill(c *chunk, from []byte) error {
	for {
		newer, turns, err := s.readMemtables(from, &c.excerpts)
		if err != nil {
			return err
		}
		if err := s.nameError("read", s.fillFrom(c, from, newer)); err != nil {
			return err
		}
		s.mu.RLock()
		again := s.generation != turns
		s.mu.RUnlock()
		if !again {
			return nil
		}
		c.reset()
	}
}

// readMemtables copies the durable records from key on that are in the tables into pages, and
// tells at which turn of them.
func (s *diskStore) readMemtables(from []byte, pages *[2]excerpt) (excerpt, uint64, error) {
	s.mu.RLock()
	for !s.active.ordered() || !s.immutable.ordered() {
		s.mu.RUnlock()
		s.order()
		s.mu.RLock()
	}
	defer s.mu.RUnlock()
	if s.closed {
		return excerpt{}, 0, ErrClosed
	}
	durable := s.disk.log.Durable()
	pages[0].read(s.active, from, durable)
	pages[1].read(s.immutable, from, durable)
	return mergeExcerpts(&pages[0], &pages[1]), s.generation, nil
}

// order puts the tables' keys in order.
func (s *diskStore) order() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active.order()
	if s.immutable != nil {
		s.immutable.order()
	}
}

// fillFrom copies newer and, between its records, what the file has under other
// keys from key on, into c until it is full, or newer is cut off.
func (s *diskStore) fillFrom(c *chunk, from []byte, newer excerpt) error {
	m := chunkMerge{c: c, newer: newer}
	err := s.view(func(r *boltReader) error {
		return cmp.Or(r.pages.walk(from, m.older), m.err)
	})
	if err != nil {
		return err
	}
	m.rest()
	return m.err
}

// chunkMerge merges records of the file into a page of newer ones.
type chunkMerge struct {
	c     *chunk
	newer excerpt
	full  bool // c takes no more
	err   error
}

// older takes the next record of the file; false if that ends the chunk.
func (m *chunkMerge) older(key, stored []byte) bool {
	for len(m.newer.items) > 0 {
		switch n := bytes.Compare(m.newer.items[0].key, key); {
		case n < 0:
			if !m.takeNewer() {
				return false
			}
			continue
		case n == 0:
			return m.takeNewer()
		}
		break
	}
	if len(m.newer.items) == 0 && m.newer.truncated {
		m.end()
		return false
	}
	return m.take(key, stored)
}

// rest takes what is newer than everything in the file.
func (m *chunkMerge) rest() {
	for m.err == nil && !m.full && len(m.newer.items) > 0 {
		m.takeNewer()
	}
	if m.err == nil && !m.full && m.newer.truncated {
		m.end()
	}
}

func (m *chunkMerge) takeNewer() bool {
	k := m.newer.items[0]
	m.newer.items = m.newer.items[1:]
	return m.take(k.key, k.stored)
}

func (m *chunkMerge) take(key, stored []byte) bool {
	r, err := parseRecord(key, stored)
	if m.err = err; err != nil {
		return false
	}
	m.full = !m.c.add(key, &r)
	return !m.full
}

// end ends the chunk at the last record taken: nobody knows yet what follows it.
func (m *chunkMerge) end() { m.full, m.c.more = true, true }
