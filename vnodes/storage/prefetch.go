package storage

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

const (
	prefetchProbes  = 4  // if so many of the keys are in memory, all are taken to be
	prefetchReaders = 16 // at a time
)

// Prefetch brings the records under n keys into the page cache, for a caller that is about to read them one by one. On
// a busy volume each of those reads would wait in the device's queue. key is called from several goroutines.
//
// It does nothing for a small file, and leaves errors to the reads.
func (s *diskStore) Prefetch(n int, key func(i int) []byte) {
	if n == 0 || !s.IsLarge() || s.seemCached(n, key) {
		return
	}
	_ = parallel.For(s.disk.ctx, n, prefetchReaders, func(_ context.Context, i int) error { return s.touch(key(i), true) })
}

func (s *diskStore) seemCached(n int, key func(i int) []byte) bool {
	probes := min(n, prefetchProbes)
	for i := range probes {
		err := s.touch(key(i*n/probes), false)
		if errors.Is(err, ErrWouldBlock) {
			return false
		}
	}
	return true
}

// touch reads the pages that a lookup of key needs.
func (s *diskStore) touch(key []byte, wait bool) error {
	s.mu.RLock()
	_, unflushed := s.latestLocked(key)
	s.mu.RUnlock()
	if unflushed {
		return nil
	}
	return s.lookup(func(r *bolt.Reader) error {
		return r.Find(key, wait, func([]byte) error { return nil })
	})
}
