package storage

import "time"

// This file decides when a store's file is compacted: rewritten to free its unused pages and its tombstones.

const (
	// A file over rewriteWaste times the size of its data is compacted.
	rewriteWaste = 2
	// A file that is not small needs gcTombstones to be compacted for their share alone.
	gcTombstones = 1000
	// A scan that reads a tombstone is charged as much as a rewrite of tombstoneCost bytes.
	tombstoneCost = 32

	// A sweep is a compaction for tombstones that are neither many nor often read. A file with sweepTombstones gets one
	// at most each sweepEvery, and so seldom that its sweeps write no more than sweepRate bytes per second.
	sweepTombstones = 32
	sweepEvery      = 10 * time.Minute
	sweepRate       = 8 << 10

	// A file that keeps being written would be swept for ever. It goes by writtenSweepRate, up to a pause of a day.
	writtenSweepRate = 512
	writtenFor       = 5 * time.Minute // after a flush

	// A file of over sparseBytes in which under 1/sparseShare of the records are tombstones is swept each sparseEvery.
	sparseBytes = 16 << 20
	sparseShare = 32
	sparseEvery = 14 * 24 * time.Hour
)

// fileUse is the in-memory state for deciding when to compact a file.
type fileUse struct {
	size      int64
	rewritten int64     // size after the last rewrite; 0 if there was none since the start
	since     time.Time // of the last rewrite, or when the file was first opened
	watermark uint64    // the tombstone watermark of the last rewrite
	damaged   bool      // the file is damaged or gone, and can be rewritten from its copy in memory or from what is open
	wasted    int64     // bytes that appending has left unused since the last rewrite
	metDamage bool      // a flush has met damage, so a rewrite would fail

	wasteUnknown bool // the file was large when it was opened, and recallWaste has not run yet
}

// needsCompaction reports whether the store's file is due for compaction.
func (s *diskStore) needsCompaction() bool {
	s.mu.RLock()
	known := s.loaded && !s.closed
	id := s.id
	use := s.use
	d := s.state.digest
	written := s.isWrittenLocked()
	s.mu.RUnlock()
	return known && use.needsCompaction(&d, s.disk.tuning.SmallBytes(), written, s.tombstonesScanned.Load(), func() uint64 { return s.disk.watermark(id) })
}

// isWrittenLocked reports whether the store has had writes lately. The caller holds mu.
func (s *diskStore) isWrittenLocked() bool {
	return s.immutable != nil || s.active.First() != 0 || time.Since(s.flushed) < writtenFor
}

// hasTombstones reports whether the file has any. Otherwise only a write or damage can make it due for compaction.
func (s *diskStore) hasTombstones() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.state.digest.Records > s.state.digest.Live
}

// needsCompaction reports whether a rewrite would free enough pages or tombstones.
func (u *fileUse) needsCompaction(d *Digest, smallBytes int64, written bool, tombstonesScanned int64, watermark func() uint64) bool {
	if u.damaged || u.wastesPages(d, smallBytes) {
		return true
	}
	slowsScans := tombstonesScanned*tombstoneCost > max(u.size, smallBytes)
	worthCollecting := hasManyTombstones(d, smallBytes) || slowsScans || u.isSweepDue(d, written)
	return worthCollecting && watermark() > u.watermark
}

func (u *fileUse) wastesPages(d *Digest, smallBytes int64) bool {
	return u.size > smallBytes && u.size > rewriteWaste*d.Bytes && u.size > 3*max(packedSize(d), u.rewritten)/2
}

func hasManyTombstones(d *Digest, smallBytes int64) bool {
	tombstones := d.Records - d.Live
	small := packedSize(d) < smallBytes
	return tombstones > d.Live/2 && (small || tombstones > gcTombstones)
}

func (u *fileUse) isSweepDue(d *Digest, written bool) bool {
	pause := max(sweepEvery, time.Duration(u.size/sweepRate)*time.Second)
	if written {
		pause = max(pause, min(time.Duration(u.size/writtenSweepRate)*time.Second, 24*time.Hour))
	}
	if u.size > sparseBytes && d.Records-d.Live < d.Records/sparseShare {
		pause = max(pause, sparseEvery)
	}
	return d.Records-d.Live >= sweepTombstones && time.Since(u.since) > pause
}
