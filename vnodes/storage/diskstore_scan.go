package storage

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/vnodes"
)

func (s *diskStore) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return ascend(s, chunkRecords, from, fn)
}

// fill fills c with durable records starting at from, merging memtables and file. It retries if a
// flush intervenes, or if it has copied too few records of the memtables.
func (s *diskStore) fill(c *chunk, from []byte) error {
	for most := min(2*c.unflushed+8, c.most); ; most = c.most {
		newer, generation, err := s.readMemtables(from, &c.excerpts, most)
		if err != nil {
			return err
		}
		if err := s.nameError("read", s.fillFrom(c, from, newer)); err != nil {
			return err
		}
		s.mu.RLock()
		again := s.generation != generation
		s.mu.RUnlock()
		if !again && (most == c.most || !newer.truncated || c.unflushed < len(newer.items)) {
			return nil
		}
		c.reset()
	}
}

// readMemtables copies durable records of both memtables, starting at from, and returns them
// merged, with the generation.
func (s *diskStore) readMemtables(from []byte, pages *[2]excerpt, most int) (excerpt, uint64, error) {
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
	pages[0].read(s.active, from, durable, most)
	pages[1].read(s.immutable, from, durable, most)
	return mergeExcerpts(&pages[0], &pages[1]), s.generation, nil
}

// order sorts the next batch of each memtable's keys.
func (s *diskStore) order() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active.order()
	if s.immutable != nil {
		s.immutable.order()
	}
}

// fillFrom merges newer with the file's records into c, until c is full or a truncated newer
// ends.
func (s *diskStore) fillFrom(c *chunk, from []byte, newer excerpt) error {
	m := chunkMerge{c: c, newer: newer}
	err := s.view(func(r *boltReader) error {
		return cmp.Or(r.pages.walk(from, m.older), m.err)
	})
	if err != nil {
		return err
	}
	m.rest()
	c.unflushed = len(newer.items) - len(m.newer.items)
	return m.err
}

// chunkMerge merges the file's records with an excerpt of the memtables.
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

// rest takes the memtable records after the file's last key.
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

// end ends the chunk where the truncated excerpt ends.
func (m *chunkMerge) end() { m.full, m.c.more = true, true }
