package storage

import (
	"errors"
	"os"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// flush writes what the store's file lacks, as of now, into it: a new file
// takes its place, or, where little of it changes, its pages are updated. The
// records stay readable throughout. It does nothing if there is nothing to gain.
func (s *diskStore) flush() error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	if err := s.load(); err != nil {
		return s.fail(err)
	}
	w, err := s.rotate()
	if w == nil || err != nil {
		return err
	}
	if w.t != nil && w.t.last >= s.disk.log.Durable() {
		if err := s.disk.log.Sync(); err != nil {
			return err
		}
	}
	return s.runFlush(w)
}

// runFlush writes w, or says what that means for the store.
func (s *diskStore) runFlush(w *flushJob) error {
	err := s.nameError("checkpoint", s.write(w))
	switch {
	case err == nil:
		return nil
	case w.t == nil && errors.Is(err, ErrCorrupt):
		// The file lacks nothing: it stays as long as it is, and serves what is whole.
		s.mu.Lock()
		s.use.rewritten, s.use.watermark = s.use.size, w.watermark
		s.disk.damaged(s, s.name, err)
		s.mu.Unlock()
		return err
	}
	return s.fail(err)
}

// flushJob is what a checkpoint writes.
type flushJob struct {
	t         *memtable // nil: nothing new, but the file is wasteful
	order     []uint32  // numbers of the table's keys, in the order of the keys
	state     fileState // of the file, but for the digest, afterwards
	watermark uint64    // tombstones below it are left out of a new file
	compact   bool      // the file is to be copied
	collected bool      // a tombstone was left out
}

// rotate is what is to be written, nil for nothing: the table of an attempt that
// found no room on the disk, or else what has come since.
func (s *diskStore) rotate() (*flushJob, error) {
	floor := s.disk.watermark(s.id) // first: a tombstone that comes later lies above it
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		return nil, s.failed
	}
	if s.immutable == nil && s.active.first != 0 {
		s.immutable, s.active = s.active, newMemtable(s.disk.blocks)
		s.immutable.maxTime = s.maxTime
		s.generation++
		s.pending.Store(0)
		s.since.Store(0)
	}
	w := &flushJob{t: s.immutable, state: s.state, watermark: floor}
	w.compact = s.use.needsCompaction(&s.state.digest, func() uint64 { return floor })
	if w.t == nil {
		if !w.compact || s.closed {
			return nil, nil
		}
		return w, nil
	}
	w.state.maxTime, w.state.covered = w.t.maxTime, w.t.last+1
	return w, nil
}

// write puts the records of w into the file.
func (s *diskStore) write(w *flushJob) error {
	if w.t != nil {
		w.order = w.t.sorted(0, len(w.t.keys))
		s.mu.Lock()
		w.t.runs = [][]uint32{w.order}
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
		// Damage stays where it is, and is told of; what is beside it can still be updated.
		s.mu.RLock()
		s.disk.damaged(s, s.name, err)
		s.mu.RUnlock()
	}
	if w.t == nil {
		return nil
	}
	return s.update(w)
}

// install lets the file, which holds what w has brought, count in place of the
// table. The caller holds landing.
func (s *diskStore) install(w *flushJob, state *fileState, use fileUse) {
	s.mu.Lock()
	s.immutable, s.state, s.use = nil, *state, use
	s.generation++
	if w.collected {
		s.active.uncount() // as if it replaced what is not there any more
	}
	s.mu.Unlock()
	if w.t != nil {
		freed := w.t.bytes
		w.t.free() // everybody else who looks at it holds mu
		s.disk.freed(freed)
	}
}

// AwaitFlush waits for a checkpoint of st that runs: begun before a transfer, it may leave
// out tombstones that the target gets. Those that begin later do not.
func AwaitFlush(st Store) {
	if s, ok := st.(*diskStore); ok {
		s.lockFlush()
		s.flushMu.Unlock()
	}
}

// fileSize is how long the file at path is; 0 if nobody knows.
func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// fail lets the store take no more after err, unless that may go away: there is no
// room on the disk, or for one more open file, and nothing has been written.
func (s *diskStore) fail(err error) error {
	if vfs.IsRetryable(err) {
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
