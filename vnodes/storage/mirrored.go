package storage

import (
	"bytes"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

// Mirrored writes to a store whose owner keeps the changed records in memory anyway, and overwrites
// most of them before a flush. Writes go only to the log, and a flush asks the owner for the result.
// Reads of the store do not see them until then. Such a store is small, so a copy of its file stays in memory,
// and damage of the file loses nothing.
type Mirrored struct{ s *diskStore }

// Mirror calls take with the current record of each key that was written since its last call, and
// allows no Append until take returns.
type Mirror func(take func([]Write))

// NewMirrored takes over the writes to st, a store of a Disk.
func NewMirrored(st Store, mirror Mirror) Mirrored {
	s := st.(*diskStore)
	s.lockFlush()
	defer s.flushMu.Unlock()
	s.mirror = mirror
	if c := new(fileCopy); s.view(c.read) == nil { // otherwise a flush meets the damage, and reports it
		s.copy = c
	}
	return Mirrored{s}
}

// fileCopy is the content of a file, which a rewrite uses in its place. diskStore.flushMu guards it.
type fileCopy struct {
	tree         Tree
	keys, stored [][]byte
}

func (c *fileCopy) read(r *bolt.Reader) error {
	if err := readTree(r, &c.tree); err != nil {
		return err
	}
	return r.Walk(nil, c.add)
}

func (c *fileCopy) add(key, stored []byte) bool {
	c.keys, c.stored = append(c.keys, bytes.Clone(key)), append(c.stored, bytes.Clone(stored))
	return true
}

func (c *fileCopy) walk(_ []byte, fn func(key, stored []byte) bool) error {
	for i := 0; i < len(c.keys) && fn(c.keys[i], c.stored[i]); i++ {
	}
	return nil
}

// restoreFile has a damaged file rewritten, if there is a copy of it.
func (s *diskStore) restoreFile() {
	s.lockFlush()
	defer s.flushMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.use.damaged = s.copy != nil
}

// Append is Store.Append for a caller whose next writes must not follow a gap: it returns a failure
// instead of passing it to done, unless the whole log has failed. writes may change when it returns.
func (m Mirrored) Append(writes []Write, done func(error)) error { return m.s.tryAppend(writes, done) }

// rotateMirrored fills the active memtable from the mirror, and rotates it. The caller holds flushMu.
func (s *diskStore) rotateMirrored() (w *flushJob, err error) {
	s.mirror(func(writes []Write) {
		s.mu.Lock()
		if s.active.First() != 0 && s.failed == nil { // else they come from appends that failed
			s.insert(writes, s.active.Last())
		}
		s.mu.Unlock()
		w, err = s.rotate()
	})
	return w, err
}
