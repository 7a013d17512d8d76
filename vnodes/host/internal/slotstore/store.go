// Package slotstore opens and makes the file of a slot only when it is needed, and reports the damage that reads meet.
package slotstore

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Store is a storage.Store whose file is opened when it is first needed and made when
// something is first written, so that a node with a thousand empty partitions has
// no file for them, and nobody but its user waits for a slow open.
type Store struct {
	Name   string
	Open   func() (storage.Store, error) // its error wraps fs.ErrNotExist if there has never been a file
	Create func() (storage.Store, error)
	Saw    func(error) // told of damage, if not nil; it must not block

	inner atomic.Pointer[storage.Store] // nil until the file is open
	empty atomic.Bool                   // there has never been a file

	appends atomic.Uint64 // completed calls of Append

	mu  system.LongLock // held while opening, making or closing the file
	err error           // a permanent failure to open
}

// Notice reports err if it is damage, and returns it.
func (s *Store) Notice(err error) error {
	if err != nil && s.Saw != nil && errors.Is(err, storage.ErrCorrupt) {
		s.Saw(err)
	}
	return err
}

// Use makes st the open store, and returns the one before, if any.
func (s *Store) Use(st storage.Store) storage.Store {
	if old := s.inner.Swap(&st); old != nil {
		return *old
	}
	return nil
}

// Replace makes st the open store, in place of one that had other records.
func (s *Store) Replace(st storage.Store) {
	s.Use(st)
	s.appends.Add(1)
}

// IsOpen reports whether there is a file, and it is open.
func (s *Store) IsOpen() bool { return s.inner.Load() != nil }

// AppendCount changes after each Append.
func (s *Store) AppendCount() uint64 { return s.appends.Load() }

// CollectTombstones is storage.CollectTombstones, if the store is open.
func (s *Store) CollectTombstones(below uint64) {
	if st := s.inner.Load(); st != nil {
		storage.CollectTombstones(*st, below)
	}
}

// Opened reports whether reads cost no opening.
func (s *Store) Opened() bool { return s.inner.Load() != nil || s.empty.Load() }

// Inner returns the open store; nil if there is no file and never was.
func (s *Store) Inner() (storage.Store, error) {
	if st := s.inner.Load(); st != nil {
		return *st, nil
	}
	if s.empty.Load() {
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	st, err := s.getLocked()
	return st, s.Notice(err)
}

func (s *Store) getLocked() (storage.Store, error) {
	if st := s.inner.Load(); st != nil || s.err != nil || s.empty.Load() {
		if st == nil {
			return nil, s.err
		}
		return *st, s.err
	}
	st, err := s.Open()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		s.empty.Store(true)
		return nil, nil
	case vfs.IsRetryable(err):
		return nil, fmt.Errorf("open %s: %w", s.Name, err) // the next call tries again
	case err != nil:
		s.err = fmt.Errorf("open %s: %w", s.Name, err)
		return nil, s.err
	}
	s.inner.Store(&st)
	return st, nil
}

// Make is Inner for writing: it makes the file if there is none.
func (s *Store) Make() (storage.Store, error) {
	if st, err := s.Inner(); st != nil || err != nil {
		return st, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if st, err := s.getLocked(); st != nil || err != nil {
		return st, err
	}
	st, err := s.Create()
	if err != nil {
		return nil, fmt.Errorf("make %s: %w", s.Name, err) // the next write tries again
	}
	s.inner.Store(&st)
	s.empty.Store(false)
	return st, nil
}

// Append implements Store.
func (s *Store) Append(writes []storage.Write, done func(error)) {
	defer s.appends.Add(1)
	st, err := s.Inner()
	if err == nil && st == nil && len(writes) > 0 {
		st, err = s.Make()
	}
	if err != nil || st == nil {
		done(err)
		return
	}
	st.Append(writes, done)
}

// Latest implements Store.
func (s *Store) Latest(key []byte) (vnodes.Record, bool, error) {
	st, err := s.Inner()
	if st == nil {
		return vnodes.Record{}, false, err
	}
	r, ok, err := st.Latest(key)
	return r, ok, s.Notice(err)
}

// LatestIn implements storage.ScratchStore.
func (s *Store) LatestIn(key []byte, scratch *[]byte) (vnodes.Record, bool, error) {
	st, err := s.Inner()
	if st == nil {
		return vnodes.Record{}, false, err
	}
	if inner, ok := st.(storage.ScratchStore); ok {
		r, ok, err := inner.LatestIn(key, scratch)
		return r, ok, s.Notice(err)
	}
	r, ok, err := st.Latest(key)
	return r, ok, s.Notice(err)
}

// LatestStamp implements storage.ScratchStore.
func (s *Store) LatestStamp(key []byte) (vnodes.Stamp, error) {
	st, err := s.Inner()
	if st == nil {
		return vnodes.Stamp{}, err
	}
	if inner, ok := st.(storage.ScratchStore); ok {
		stamp, err := inner.LatestStamp(key)
		return stamp, s.Notice(err)
	}
	r, _, err := st.Latest(key)
	return r.Stamp, s.Notice(err)
}

// Get implements Store.
func (s *Store) Get(key []byte) (vnodes.Record, bool, error) {
	st, err := s.Inner()
	if st == nil {
		return vnodes.Record{}, false, err
	}
	r, ok, err := st.Get(key)
	return r, ok, s.Notice(err)
}

// TryGet is storage.TryGet.
func (s *Store) TryGet(key []byte) (vnodes.Record, bool, error) {
	st, err := s.Inner()
	if st == nil {
		return vnodes.Record{}, false, err
	}
	r, ok, err := storage.TryGet(st, key)
	return r, ok, s.Notice(err)
}

// Ascend implements Store.
func (s *Store) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	st, err := s.Inner()
	if st == nil {
		return err
	}
	return s.Notice(st.Ascend(from, fn))
}

// VisitKeys calls fn with the records under keys, until it reports false. It syncs first, so it sees all
// that was appended before the call.
func (s *Store) VisitKeys(keys map[string]struct{}, fn func(key []byte, r vnodes.Record) bool) error {
	if err := s.Sync(); err != nil {
		return err
	}
	return s.VisitSorted(slices.Collect(maps.Keys(keys)), fn)
}

// AscendFew is storage.AscendShort.
func (s *Store) AscendFew(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	st, err := s.Inner()
	if st == nil {
		return err
	}
	return s.Notice(storage.AscendShort(st, from, fn))
}

// Digest implements Store.
func (s *Store) Digest() storage.Digest {
	st, _ := s.Inner() // Vnode.Check reports an error
	if st == nil {
		return storage.Digest{}
	}
	return st.Digest()
}

// Estimate is storage.Estimate.
func (s *Store) Estimate() storage.Digest {
	st, _ := s.Inner() // Vnode.Check reports an error
	if st == nil {
		return storage.Digest{}
	}
	return storage.Estimate(st)
}

// CountSome implements storage.Counter.
func (s *Store) CountSome() (more bool) {
	st, _ := s.Inner()
	c, ok := st.(storage.Counter)
	return ok && c.CountSome()
}

// Tree implements Store.
func (s *Store) Tree() (storage.Tree, error) {
	st, err := s.Inner()
	if st == nil {
		return storage.Tree{}, err
	}
	t, err := st.Tree()
	return t, s.Notice(err)
}

// ID implements Store. It makes the file if there is none: from then on the data
// have a name.
func (s *Store) ID() uint64 {
	st, err := s.Make()
	if err != nil {
		return 0
	}
	return st.ID()
}

// MaxTime implements Store.
func (s *Store) MaxTime() uint64 {
	st, _ := s.Inner()
	if st == nil {
		return 0
	}
	return st.MaxTime()
}

// HoldsNothingAfter reports whether the store is open and has no stamp later than t.
func (s *Store) HoldsNothingAfter(t uint64) bool {
	st := s.inner.Load()
	return st != nil && (*st).MaxTime() <= t
}

// Sync implements Store.
func (s *Store) Sync() error {
	st, err := s.Inner()
	if st == nil {
		return err
	}
	return s.Notice(st.Sync())
}

// Retire makes the store fail from now on without touching its file, which is about to be
// quarantined.
func (s *Store) Retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = storage.ErrClosed
	if s.inner.Load() == nil {
		s.empty.Store(false) // so that every call meets the error
	}
}

// Close implements Store.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.inner.Load()
	if s.err == nil {
		s.err = storage.ErrClosed
	}
	if st == nil {
		s.empty.Store(false) // so that every call meets the error
		return nil
	}
	return (*st).Close()
}

// Drop implements Store.
func (s *Store) Drop() error {
	st, err := s.Inner()
	if st != nil {
		return st.Drop()
	}
	return errors.Join(err, s.Close())
}

// AwaitFlush waits for a running flush of the file; see storage.AwaitFlush.
func (s *Store) AwaitFlush() {
	st, _ := s.Inner() // the next read reports an error
	storage.AwaitFlush(st)
}
