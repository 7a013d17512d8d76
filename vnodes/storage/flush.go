package storage

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"time"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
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
	s.awaitDevice(w)
	err := s.nameError("checkpoint", s.writeOnBudget(w))
	s.disk.space.noteWritten(s.path())
	switch {
	case err == nil:
		s.saveSchedule()
		return nil
	case w.t == nil && errors.Is(err, ErrCorrupt):
		// Only a compaction failed. Keep serving the intact records, and do not try again.
		s.mu.Lock()
		s.use.metDamage = true
		s.use.rewritten = s.use.size
		s.use.since = time.Now()
		s.use.watermark = w.watermark
		s.tombstonesScanned.Store(0)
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
	affordable := s.affordsCompaction()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		return nil, s.failed
	}
	if s.immutable == nil && s.active.First() != 0 {
		s.immutable = s.active
		s.active = newTable(s.disk.blocks)
		s.immutable.maxTime = s.maxTime
		s.generation++
		s.pending.Store(0)
		s.since.Store(0)
	}
	w := &flushJob{t: s.immutable, state: s.state, watermark: watermark}
	small := s.disk.tuning.SmallBytes()
	// Unused pages are part of the cost of writes. If they waited for the budget, the file would grow without a bound.
	affordable = affordable || s.use.damaged || w.t != nil && s.use.wastesPages(&s.state.digest, small)
	w.compact = affordable && s.use.needsCompaction(&s.state.digest, small, s.isWrittenLocked(), s.tombstonesScanned.Load(), func() uint64 { return watermark })
	if w.t != nil {
		w.state.maxTime = w.t.maxTime
		w.state.covered = w.t.Last() + 1
	} else if !w.compact || s.closed {
		return nil, nil
	}
	return w, nil
}

// write puts the records of w into the file.
func (s *diskStore) write(w *flushJob) error {
	s.readPostponed()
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
	switch {
	case rewrite:
		err = s.rewrite(w)
	case s.canAppend(w):
		err = s.appendPages(w)
	default:
		return s.update(w)
	}
	if !errors.Is(err, ErrCorrupt) || w.t == nil {
		return err
	}
	// Report the damage and fall back to an update in place, which may not touch it.
	s.mu.Lock()
	s.use.metDamage = true
	s.use.rewritten = s.use.size // the waste so far causes no further attempt
	s.disk.damaged(s, s.name, err)
	s.mu.Unlock()
	return s.update(w)
}

// install publishes the flushed file and frees the immutable memtable. The caller holds
// installMu.
func (s *diskStore) install(w *flushJob, state *fileState, use fileUse) {
	if w.t != nil && !w.collected {
		s.updateCache(w.t)
	}
	s.mu.Lock()
	s.immutable = nil
	s.state = *state
	s.use = use
	if w.t != nil {
		s.flushed = time.Now()
		s.growth = growth{keys: int64(w.t.Len()), before: w.state.digest, after: state.digest}
	}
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
		s.disk.valve.Flushed(freed)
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
		s.disk.logger.Error("a partition's file has failed and takes no more writes: check the disk, and see ringcore cluster status", "partition", s.id.Partition, "err", err)
		s.disk.damaged(s, s.name, err)
	}
	return err
}

// A flush either rewrites the file sequentially or updates it: in place (flush_write.go), or by appending to a large one
// (flush_append.go). A rewrite costs in proportion to the file, and also compacts it. An update
// costs in proportion to the pages it touches, but more for each, and leaves unused and half-full
// pages. worthRewriting chooses between them.

const (
	// A flush that touches over 1/rewriteShare of the pages rewrites the file.
	rewriteShare = 4
	// One that can append does so if it surely touches under 1/appendShare of them.
	appendShare = 2
	// recordOverhead is what a record costs in a file besides key and value.
	recordOverhead = record.Header + bolt.ElementSize
	// sampleKeys is the sample size of estimate.
	sampleKeys = 64
)

// packedSize estimates the size of a file with these records after a rewrite.
func packedSize(d *Digest) int64 {
	return (d.Bytes + recordOverhead*d.Records) * 16 / bolt.Fill
}

// worthRewriting decides how w is written.
func (s *diskStore) worthRewriting(w *flushJob) (rewrite bool, err error) {
	if w.compact || s.copy != nil || packedSize(&w.state.digest)+w.t.Bytes() < s.disk.tuning.SmallBytes() {
		return true, nil
	}
	s.recallWaste()
	if s.hasAged() {
		return true, nil
	}
	// A sample of a file that is not in the page cache reads more than a better choice would save.
	most, pages := int64(len(w.order))+w.t.Bytes()/bolt.PageSize, packedSize(&w.state.digest)/bolt.PageSize
	cheapAppend := most*appendShare < pages && s.canAppend(w)
	if most*rewriteShare < pages || cheapAppend {
		return false, nil
	}
	err = s.view(func(r *bolt.Reader) error {
		touched, fresh, err := w.estimate(r)
		rewrite = (touched+fresh)*rewriteShare > float64(packedSize(&w.state.digest)/r.PageSize())+fresh
		return err
	})
	if errors.Is(err, ErrCorrupt) {
		return true, nil // the rewrite will locate the damage
	}
	return rewrite, err
}

// estimate returns how many existing pages an update would touch, and how many it would add. It
// samples pairs of adjacent memtable keys and counts the file's records between them.
func (w *flushJob) estimate(r *bolt.Reader) (touched, fresh float64, err error) {
	n := len(w.order)
	perPage := max(int(float64(r.PageSize())*float64(w.state.digest.Records)/float64(max(packedSize(&w.state.digest), 1))), 1)
	switch n {
	case 0:
		return 0, 0, nil
	case 1:
		return max(1, float64(w.length(0))/float64(r.PageSize())), 0, nil
	}
	samples := min(sampleKeys, n-1)
	apart := 0
	absent := 0
	length := w.length(n - 1)
	for i := range samples {
		at := i * (n - 1) / samples
		length += w.length(at)
		key := w.t.Key(w.order[at])
		next := w.t.Key(w.order[at+1])
		between := 0
		there := false
		err := r.ScanFew(key, record.Ascending, func(k, _ []byte) bool {
			there = there || bytes.Equal(k, key)
			if between == perPage || bytes.Compare(k, next) >= 0 {
				return false
			}
			between++
			return true
		})
		if err != nil {
			return 0, 0, err
		}
		apart += between
		if !there {
			absent++
		}
	}
	part := float64(n-1) / float64(samples)
	touched = 1 + part*float64(apart)/float64(perPage)
	brings := float64(n) * float64(length) / float64(samples+1) / float64(r.PageSize())
	fresh = brings * float64(absent) / float64(samples)
	return max(touched, brings-fresh), fresh, nil // a long record has many pages
}

// length estimates the size in a file of record i in key order.
func (w *flushJob) length(i int) int {
	v := w.t.Newest(w.order[i])
	return bolt.ElementSize + len(v.Key) + len(v.Stored)
}
