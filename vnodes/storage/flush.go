package storage

import (
	"errors"
	"math/rand/v2"
	"os"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// flush writes the memtable to the file, or compacts the file if that is due. The records stay
// readable throughout.
func (s *diskStore) flush() error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	if err := s.load(); err != nil {
		return s.fail(err)
	}
	rotate := s.rotate
	if s.mirror != nil {
		rotate = s.rotateMirrored
	}
	w, err := rotate()
	if w == nil || err != nil {
		return err
	}
	if w.t != nil && w.t.Last() >= s.disk.log.Durable() {
		if err := s.disk.log.Sync(); err != nil {
			return err
		}
	}
	return s.runFlush(w)
}

// runFlush writes w and decides whether an error fails the store.
func (s *diskStore) runFlush(w *flushJob) error {
	err := s.nameError("checkpoint", s.write(w))
	switch {
	case err == nil:
		return nil
	case w.t == nil && errors.Is(err, ErrCorrupt):
		// Only a compaction failed. Keep serving the intact records, and do not try again.
		s.mu.Lock()
		s.use.rewritten, s.use.watermark = s.use.size, w.watermark
		s.disk.damaged(s, s.name, err)
		s.mu.Unlock()
		return err
	}
	return s.fail(err)
}

// flushJob describes one flush.
type flushJob struct {
	t         *table    // nil for a compaction alone
	order     []uint32  // t's key numbers, sorted by key
	state     fileState // the file's state afterwards, but with the old digest
	watermark uint64    // tombstones below it are left out of a new file
	compact   bool      // the file must be rewritten
	collected bool      // a tombstone was left out
	copy      *fileCopy // of the new file, if there is one of the old
}

// rotate makes the active memtable immutable, unless a failed flush has left one, and returns the
// job; nil if there is nothing to do.
func (s *diskStore) rotate() (*flushJob, error) {
	watermark := s.disk.watermark(s.id) // read first: later tombstones are above it
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		return nil, s.failed
	}
	if s.immutable == nil && s.active.First() != 0 {
		s.immutable, s.active = s.active, newTable(s.disk.blocks)
		s.immutable.maxTime = s.maxTime
		s.generation++
		s.pending.Store(0)
		s.since.Store(0)
	}
	w := &flushJob{t: s.immutable, state: s.state, watermark: watermark}
	w.compact = s.use.needsCompaction(&s.state.digest, func() uint64 { return watermark })
	if w.t == nil {
		if !w.compact || s.closed {
			return nil, nil
		}
		return w, nil
	}
	w.state.maxTime, w.state.covered = w.t.maxTime, w.t.Last()+1
	return w, nil
}

// write puts the records of w into the file.
func (s *diskStore) write(w *flushJob) error {
	if w.t != nil {
		w.order = w.t.Sorted()
		s.mu.Lock()
		w.t.SetOrder(w.order)
		s.mu.Unlock()
	}
	rewrite, err := s.worthRewriting(w)
	if err != nil {
		return err
	}
	if rewrite {
		err := s.rewrite(w)
		if !errors.Is(err, ErrCorrupt) || w.t == nil {
			return err
		}
		// Report the damage and fall back to an update, which may not touch it.
		s.mu.RLock()
		s.disk.damaged(s, s.name, err)
		s.mu.RUnlock()
	}
	if w.t == nil {
		return nil
	}
	return s.update(w)
}

// install publishes the flushed file and frees the immutable memtable. The caller holds
// installMu.
func (s *diskStore) install(w *flushJob, state *fileState, use fileUse) {
	if w.t != nil && !w.collected {
		s.updateCache(w.t)
	}
	s.mu.Lock()
	s.immutable, s.state, s.use = nil, *state, use
	s.generation++
	if w.collected {
		s.active.uncount() // its delta may refer to a collected tombstone
		s.cached = rand.Uint64()
	}
	s.mu.Unlock()
	if w.t != nil {
		freed := w.t.Bytes()
		w.t.free() // readers hold mu, so none is left
		s.disk.freed(freed)
	}
}

// AwaitFlush waits for a running flush of st. A handoff calls it first: that flush uses an
// earlier GCWatermark, and could collect tombstones after they were sent.
func AwaitFlush(st Store) {
	if s, ok := st.(*diskStore); ok {
		s.lockFlush()
		s.flushMu.Unlock()
	}
}

// fileSize returns the size of the file at path, 0 on error.
func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// fail makes the store refuse all further writes, unless err is retryable.
func (s *diskStore) fail(err error) error {
	if vfs.IsRetryable(err) || errors.Is(err, bolt.ErrUnmapped) { // the next use reopens an unmapped file
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == nil && !errors.Is(err, ErrClosed) {
		s.disk.memtableBytes.Add(-s.memoryLocked())
		s.failed = err
		s.disk.logger.Error("store failed and takes no more writes", "partition", s.id.Partition, "err", err)
		s.disk.damaged(s, s.name, err)
	}
	return err
}
