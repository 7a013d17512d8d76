package storage

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/vnodes"
)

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
