package storage

// Mirrored writes to a store whose owner keeps the changed records in memory anyway, and overwrites
// most of them before a flush. Writes go only to the log, and a flush asks the owner for the result.
// Reads of the store do not see them until then.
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
	return Mirrored{s}
}

// Append is Store.Append for a caller whose next writes must not follow a gap: it returns a failure
// instead of passing it to done, unless the whole log has failed. writes may change when it returns.
func (m Mirrored) Append(writes []Write, done func(error)) error { return m.s.tryAppend(writes, done) }

// rotateMirrored fills the active memtable from the mirror, and rotates it. The caller holds flushMu.
func (s *diskStore) rotateMirrored() (w *flushJob, err error) {
	s.mirror(func(writes []Write) {
		s.mu.Lock()
		if s.active.first != 0 && s.failed == nil { // else they come from appends that failed
			s.insert(writes, s.active.last)
		}
		s.mu.Unlock()
		w, err = s.rotate()
	})
	return w, err
}
