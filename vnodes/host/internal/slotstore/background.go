package slotstore

import (
	"context"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// onDisk reports false for a store in memory, which has no disk to spare.
func (s *Store) onDisk() (background.DiskStore[storage.Digest, storage.Tree], bool) {
	st, _ := s.Inner() // the next read reports an error
	d, ok := st.(background.DiskStore[storage.Digest, storage.Tree])
	return d, ok
}

// FileSize is 0 for a store in memory.
func (s *Store) FileSize() int64 {
	if d, ok := s.onDisk(); ok {
		return d.FileSize()
	}
	return 0
}

// IsLarge reports whether Tree could take long, unless Settle precedes it.
func (s *Store) IsLarge() bool {
	d, ok := s.onDisk()
	return ok && d.IsLarge()
}

// Glance is Digest without a read of the disk. If that makes it an estimate, its Sum is 0.
func (s *Store) Glance() storage.Digest {
	if d, ok := s.onDisk(); ok {
		return d.Glance()
	}
	return s.Digest()
}

// Settle makes the next Tree cheap, if necessary by a flush.
func (s *Store) Settle(ctx context.Context) error {
	if d, ok := s.onDisk(); ok {
		return s.Notice(d.Settle(ctx))
	}
	return nil
}

// BackgroundTree is Tree at the expense of the background budget.
func (s *Store) BackgroundTree() (storage.Tree, error) {
	if d, ok := s.onDisk(); ok {
		t, err := d.BackgroundTree()
		return t, s.Notice(err)
	}
	return s.Tree()
}

// BackgroundAscend is Ascend at the pace of the background budget.
func (s *Store) BackgroundAscend(ctx context.Context, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if d, ok := s.onDisk(); ok {
		return s.Notice(d.BackgroundAscend(ctx, from, fn))
	}
	return s.Ascend(from, fn)
}

// Schedule tells where records may have expired. It is nil if there is no file, or the service is no Expirer. It
// belongs to the present file: one that replaces that brings its own.
func (s *Store) Schedule() *background.Schedule {
	st, _ := s.Inner() // Vnode.Check reports an error
	if st, ok := st.(background.Scheduled); ok {
		return st.Schedule()
	}
	return nil
}

// SaveSchedule keeps the Schedule for the next start. Every flush does that too.
func (s *Store) SaveSchedule() {
	if d, ok := s.onDisk(); ok {
		d.SaveSchedule()
	}
}
