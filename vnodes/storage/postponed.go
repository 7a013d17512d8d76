package storage

import (
	"bytes"
	"context"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/vnodes"
)

// PostponeLatest is Latest for a writer who needs the record that it is about to replace, but only later. That record
// stays in the file until the next flush, which reads its page anyway. So the writer waits for no disk, and the cost
// falls on the flush, which sets the pace of all writers.
//
// got is called once: before the next flush writes, or when read is called. If read is nil, Latest is cheap, and got is
// never called.
func (s *diskStore) PostponeLatest(key []byte, got func(vnodes.Record, bool, error)) (read func()) {
	if !s.IsLarge() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, unflushed := s.latestLocked(key); unflushed {
		return nil
	}
	key = bytes.Clone(key)
	read = sync.OnceFunc(func() {
		s.mu.RLock()
		got(s.inFileAndUnlock(key, true))
	})
	s.postponed = append(s.postponed, read)
	return read
}

// readPostponed makes the postponed reads, while the file still has their records.
func (s *diskStore) readPostponed() {
	s.mu.Lock()
	reads := s.postponed
	s.postponed = nil
	s.mu.Unlock()
	_ = parallel.For(context.Background(), len(reads), prefetchReaders, func(_ context.Context, i int) error {
		reads[i]()
		return nil
	})
}
