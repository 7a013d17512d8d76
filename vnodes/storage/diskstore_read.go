package storage

import (
	"bytes"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/cache"
	"github.com/ringcore/ringcore/vnodes/storage/internal/memtable"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

func (s *diskStore) Latest(key []byte) (vnodes.Record, bool, error) {
	s.mu.RLock()
	v, ok := s.latestLocked(key)
	if ok {
		defer s.mu.RUnlock()
		return found(key, v)
	}
	return s.inFileAndUnlock(key, true)
}

// latestLocked looks key up in the memtables. The caller holds mu.
func (s *diskStore) latestLocked(key []byte) (memtable.Version, bool) {
	if v, ok := s.active.Latest(key); ok || s.immutable == nil {
		return v, ok
	}
	return s.immutable.Latest(key)
}

// LatestIn implements ScratchStore.
func (s *diskStore) LatestIn(key []byte, scratch *[]byte) (vnodes.Record, bool, error) {
	s.mu.RLock()
	v, ok := s.latestLocked(key)
	if ok {
		defer s.mu.RUnlock()
		r, err := record.Parse(key, v.Stored)
		if n := len(r.Value); n > maxScratch {
			r.Value = bytes.Clone(r.Value)
		} else if n > 0 {
			*scratch = append((*scratch)[:0], r.Value...)
			r.Value = *scratch
		}
		return r, err == nil, err
	}
	return s.inFileAndUnlock(key, true)
}

// LatestStamp implements ScratchStore.
func (s *diskStore) LatestStamp(key []byte) (vnodes.Stamp, error) {
	s.mu.RLock()
	v, ok := s.latestLocked(key)
	newest := s.maxTime
	empty := s.emptyFileLocked()
	if ok {
		defer s.mu.RUnlock()
		return record.Unverified(v.Stored).Stamp, nil // not verified: it has never left memory
	}
	s.mu.RUnlock()
	if empty {
		return vnodes.Stamp{}, nil
	}
	var stamp vnodes.Stamp
	err := s.lookup(func(b *bolt.Reader) error {
		return b.FindStart(key, record.Header+maxScratch, true, func(stored []byte) (err error) {
			stamp, err = stampOf(key, stored, newest)
			return err
		})
	})
	return stamp, s.nameError("read", err)
}

// stampOf returns the stamp of a stored record. It skips the checksum of a long record whose time
// is plausible, that is, not after newest.
func stampOf(key, stored []byte, newest uint64) (vnodes.Stamp, error) {
	if len(stored) > record.Header+maxScratch {
		if stamp := record.Unverified(stored).Stamp; stamp.Time <= newest {
			return stamp, nil
		}
	}
	r, err := record.Parse(key, stored)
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

// ReadsWait reports whether most reads of files have to wait for the disk at present.
func (d *Disk) ReadsWait() bool { return d.index.Misses.Likely() }

func (s *diskStore) get(key []byte, wait bool) (vnodes.Record, bool, error) {
	s.mu.RLock()
	if s.closed {
		s.mu.RUnlock()
		return vnodes.Record{}, false, ErrClosed
	}
	durable := s.disk.log.Durable()
	v, ok := s.active.Visible(key, durable)
	if !ok && s.immutable != nil {
		v, ok = s.immutable.Visible(key, durable)
	}
	if ok {
		defer s.mu.RUnlock()
		return found(key, v)
	}
	return s.inFileAndUnlock(key, wait)
}

// emptyFileLocked reports whether the file is known to be empty, so that a read need not open it.
// The caller holds mu.
func (s *diskStore) emptyFileLocked() bool {
	return s.loaded && !s.closed && s.state.digest.Records == 0
}

// found returns a verified copy of v.
func found(key []byte, v memtable.Version) (vnodes.Record, bool, error) {
	r, err := record.Clone(key, v.Stored)
	return r, err == nil, err
}

// inFileAndUnlock looks key up in the cache and the file. The caller has read-locked mu.
func (s *diskStore) inFileAndUnlock(key []byte, wait bool) (r vnodes.Record, ok bool, err error) {
	id := cache.NewKey(s.cached, key)
	generation := s.generation
	empty := s.emptyFileLocked()
	closed := s.closed
	s.mu.RUnlock()
	switch {
	case closed:
		return r, false, ErrClosed
	case empty:
		return r, false, nil
	}
	stored := s.disk.cache.Get(id)
	ok = stored != nil
	worthCaching := false
	if !ok && !wait && s.file.wouldWait() {
		return r, false, ErrWouldBlock
	}
	if !ok {
		err = s.lookup(func(b *bolt.Reader) error {
			return b.Find(key, wait, func(found []byte) error {
				stored = memory.Clone(found)
				ok = true
				worthCaching = b.Indexed()
				return nil
			})
		})
	}
	if ok && err == nil {
		r, err = record.Own(key, stored)
	}
	if !ok || err != nil {
		return vnodes.Record{}, false, s.nameError("read", err)
	}
	if worthCaching && !s.disk.opts.Off.Has(fastpath.RecordCache) {
		s.mu.RLock()
		if s.generation == generation { // else a flush may have replaced it
			s.disk.cache.Offer(id, stored)
		}
		s.mu.RUnlock()
	}
	return r, true, nil
}

// updateCache brings the cache up to date with a memtable that the file holds now. The memtable still
// hides the old records.
func (s *diskStore) updateCache(t *table) {
	s.mu.Lock()
	s.generation++ // reads of the old file are not cached any more
	version := s.cached
	s.mu.Unlock()
	for number := range uint32(t.Len()) {
		v := t.Newest(number)
		s.disk.cache.Update(cache.NewKey(version, v.Key), v.Stored)
	}
}

// view runs fn in a read transaction of the file.
func (s *diskStore) view(fn func(r *bolt.Reader) error) error {
	return s.file.use(s, func(f *bolt.File) error { return f.View(fn) })
}

// lookup is view for finding a key that no memtable holds, and that a running flush therefore leaves alone.
func (s *diskStore) lookup(fn func(r *bolt.Reader) error) error {
	return s.file.use(s, func(f *bolt.File) error { return f.Lookup(fn) })
}
