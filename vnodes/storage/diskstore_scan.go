package storage

import (
	"cmp"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/memtable"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

func (s *diskStore) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return chunk{most: chunkRecords}.scan(s, from, fn)
}

// fill fills c with records starting at from, merging memtables and file. It retries if a
// flush intervenes, or if it has copied too few records of the memtables.
func (s *diskStore) fill(c *chunk, from []byte) error {
	for most := min(2*c.unflushed+8, c.most); ; most = c.most {
		newer, generation, err := s.readMemtables(c, from, most)
		if err != nil {
			return err
		}
		if err := s.nameError("read", s.fillFrom(c, from, newer)); err != nil {
			return err
		}
		s.mu.RLock()
		again := s.generation != generation
		s.mu.RUnlock()
		if !again && (most == c.most || !newer.Truncated || c.unflushed < len(newer.Items)) {
			return nil
		}
		c.reset()
	}
}

// readMemtables copies records of both memtables for c, starting at from, and returns them
// merged, with the generation.
func (s *diskStore) readMemtables(c *chunk, from []byte, most int) (memtable.Excerpt, uint64, error) {
	s.mu.RLock()
	for !s.active.Ordered() || s.immutable != nil && !s.immutable.Ordered() {
		s.mu.RUnlock()
		s.order()
		s.mu.RLock()
	}
	defer s.mu.RUnlock()
	if s.closed {
		return memtable.Excerpt{}, 0, ErrClosed
	}
	durable := s.disk.log.Durable()
	pages := &c.excerpts
	if c.latest {
		durable = wal.MaxPosition
	}
	var immutable *memtable.Table
	if s.immutable != nil {
		immutable = &s.immutable.Table
	}
	pages[0].Read(&s.active.Table, c.prefix, from, c.direction, durable, most, chunkBytes)
	pages[1].Read(immutable, c.prefix, from, c.direction, durable, most, chunkBytes)
	return memtable.Merge(&pages[0], &pages[1]), s.generation, nil
}

// order sorts the next batch of each memtable's keys.
func (s *diskStore) order() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active.Order()
	if s.immutable != nil {
		s.immutable.Order()
	}
}

// fillFrom merges newer with the file's records into c, until c is full or a truncated newer
// ends.
func (s *diskStore) fillFrom(c *chunk, from []byte, newer memtable.Excerpt) error {
	m := chunkMerge{c: c, newer: newer}
	err := s.view(func(r *bolt.Reader) error {
		if c.most <= fewRecords {
			return cmp.Or(r.ScanFew(from, c.direction, m.older), m.err)
		}
		return cmp.Or(r.Scan(from, c.direction, m.older), m.err)
	})
	if err != nil {
		return err
	}
	s.tombstonesScanned.Add(m.tombstones)
	m.rest()
	c.unflushed = len(newer.Items) - len(m.newer.Items)
	return m.err
}

// chunkMerge merges the file's records with an excerpt of the memtables.
type chunkMerge struct {
	c     *chunk
	newer memtable.Excerpt
	full  bool // c takes no more
	err   error

	tombstones int64 // taken
}

// older takes the next record of the file; false if that ends the chunk.
func (m *chunkMerge) older(key, stored []byte) bool {
	for len(m.newer.Items) > 0 {
		switch n := m.c.direction.Compare(m.newer.Items[0].Key, key); {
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
	if len(m.newer.Items) == 0 && m.newer.Truncated {
		m.end()
		return false
	}
	return m.take(key, stored)
}

// rest takes the memtable records after the file's last key.
func (m *chunkMerge) rest() {
	for m.err == nil && !m.full && len(m.newer.Items) > 0 {
		m.takeNewer()
	}
	if m.err == nil && !m.full && m.newer.Truncated {
		m.end()
	}
}

func (m *chunkMerge) takeNewer() bool {
	k := m.newer.Items[0]
	m.newer.Items = m.newer.Items[1:]
	return m.take(k.Key, k.Stored)
}

// take also verifies the first record beyond the chunk's prefix, since damage to its key could have put it there.
func (m *chunkMerge) take(key, stored []byte) bool {
	r, err := record.Parse(key, stored)
	m.err = err
	if err != nil {
		return false
	}
	m.full = !m.c.add(key, &r)
	if !m.full && r.Deleted() {
		m.tombstones++
	}
	return !m.full
}

// end ends the chunk where the truncated excerpt ends.
func (m *chunkMerge) end() {
	m.full = true
	m.c.more = true
}
