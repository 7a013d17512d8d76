package storage

import (
	"bytes"

	"github.com/ringcore/ringcore/vnodes"
)

func (s *diskStore) Latest(key []byte) (vnodes.Record, bool, error) {
	s.mu.RLock()
	v, ok := s.latestLocked(key)
	if ok {
		defer s.mu.RUnlock()
		return found(key, v)
	}
	empty := s.emptyFileLocked()
	s.mu.RUnlock()
	return s.inFile(key, empty, true)
}

// latestLocked looks key up in the memtables. The caller holds mu.
func (s *diskStore) latestLocked(key []byte) (version, bool) {
	if v, ok := s.active.latest(key); ok {
		return v, true
	}
	return s.immutable.latest(key)
}

// LatestIn implements ScratchStore.
func (s *diskStore) LatestIn(key []byte, scratch *[]byte) (vnodes.Record, bool, error) {
	s.mu.RLock()
	v, ok := s.latestLocked(key)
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
	return s.inFile(key, empty, true)
}

// LatestStamp implements ScratchStore.
func (s *diskStore) LatestStamp(key []byte) (vnodes.Stamp, error) {
	s.mu.RLock()
	v, ok := s.latestLocked(key)
	newest, empty := s.maxTime, s.emptyFileLocked()
	if ok {
		defer s.mu.RUnlock()
		return recordOf(v.stored).Stamp, nil // not verified: it has never left memory
	}
	s.mu.RUnlock()
	if empty {
		return vnodes.Stamp{}, nil
	}
	var stamp vnodes.Stamp
	buf := pageBuffers.Get().(*pageBuffer)
	defer pageBuffers.Put(buf)
	err := s.view(func(b *boltReader) error {
		stored, ok, err := b.find(key, buf, true)
		if ok {
			stamp, err = stampOf(key, stored, newest)
		}
		return err
	})
	return stamp, s.nameError("read", err)
}

// stampOf returns the stamp of a stored record. It skips the checksum of a long record whose time
// is plausible, that is, not after newest.
func stampOf(key, stored []byte, newest uint64) (vnodes.Stamp, error) {
	if len(stored) > recordHeader+maxScratch {
		if stamp := recordOf(stored).Stamp; stamp.Time <= newest {
			return stamp, nil
		}
	}
	r, err := parseRecord(key, stored)
	return r.Stamp, err
}

func (s *diskStore) Get(key []byte) (vnodes.Record, bool, error) { return s.get(key, true) }

// TryGet is st.Get for a goroutine that others wait for. If it can tell that the record's page is not
// in memory, it starts loading it and fails with ErrWouldBlock.
func TryGet(st Store, key []byte) (vnodes.Record, bool, error) {
	if s, ok := st.(*diskStore); ok {
		return s.get(key, false)
	}
	return st.Get(key)
}

func (s *diskStore) get(key []byte, wait bool) (vnodes.Record, bool, error) {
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
	return s.inFile(key, empty, wait)
}

// emptyFileLocked reports whether the file is known to be empty, so that a read need not open it.
// The caller holds mu.
func (s *diskStore) emptyFileLocked() bool {
	return s.loaded && !s.closed && s.state.digest.Records == 0
}

// found returns a verified copy of v.
func found(key []byte, v version) (vnodes.Record, bool, error) {
	r, err := cloneRecord(key, v.stored)
	return r, err == nil, err
}

// inFile looks key up in the file, unless that is empty.
func (s *diskStore) inFile(key []byte, empty, wait bool) (r vnodes.Record, ok bool, err error) {
	if empty {
		return vnodes.Record{}, false, nil
	}
	buf := pageBuffers.Get().(*pageBuffer)
	defer pageBuffers.Put(buf)
	err = s.view(func(b *boltReader) error {
		var stored []byte
		if stored, ok, err = b.find(key, buf, wait); ok {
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
