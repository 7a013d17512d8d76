package storage

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/background"
)

// This file is what a store offers to work that no caller waits for.

var (
	_ background.DiskStore[Digest, Tree] = (*diskStore)(nil)
	_ background.Scheduled               = (*diskStore)(nil)
	_ background.Scheduled               = (*memStore)(nil)
)

func (d *Disk) budget() *background.Budget { return d.opts.Budget }

// FileSize is as of the last flush.
func (s *diskStore) FileSize() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.use.size
}

// IsLarge reports whether a read of the whole file, or lookups of all unflushed keys, could take long.
func (s *diskStore) IsLarge() bool { return s.FileSize() > s.disk.tuning.LargeBytes }

// countingReads estimates the reads of the disk that a Digest or Tree would take now.
func (s *diskStore) countingReads() float64 {
	s.mu.RLock()
	keys := s.uncountedLocked()
	empty := s.emptyFileLocked()
	s.mu.RUnlock()
	if keys == 0 || empty {
		return 0
	}
	s.file.mu.RLock()
	defer s.file.mu.RUnlock()
	if !s.file.usable() {
		return float64(keys)
	}
	return float64(keys) * s.file.bolt.Uncached()
}

// Glance is Estimate for metrics and status: it reads nothing from the disk. If the result is not exact, its Sum is 0,
// and the unflushed records are taken to be like those of the last flush.
func (s *diskStore) Glance() Digest {
	if !s.IsLarge() && s.countingReads() == 0 {
		return s.Digest()
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	d := s.countedLocked(nil)
	if keys := s.uncountedLocked(); keys > 0 {
		return s.growth.extend(d, int64(keys), s.unflushedBytesLocked())
	}
	return d
}

// growth is what a flush of some keys has made of a file's digest.
type growth struct {
	keys          int64
	before, after Digest
}

// extend guesses at d after a flush of more keys. Before the first flush they count as new, and of the average size.
func (g growth) extend(d Digest, keys, memtableBytes int64) Digest {
	if g.keys == 0 {
		g = growth{keys: max(d.Records, 1), after: d}
	}
	scale := func(n int64) int64 { return int64(float64(n) * float64(keys) / float64(g.keys)) }
	records := max(d.Records+scale(g.after.Records-g.before.Records), keys)
	live := max(d.Live+scale(g.after.Live-g.before.Live), 0)
	size := max(d.Bytes+plausible(scale(g.after.Bytes-g.before.Bytes), memtableBytes), 0)
	return Digest{Records: records, Live: min(live, records), Bytes: size}
}

// plausible limits a guess at how many bytes unflushed records add to a store. The guess comes from other records,
// which may be thousands of times as long. The records cannot add more than their memtables hold. They can remove more,
// but a size that stays too high until the flush is the safer error.
func plausible(guess, memtableBytes int64) int64 {
	return max(-memtableBytes, min(guess, memtableBytes))
}

// unflushedBytesLocked is the size of both memtables. The caller holds mu.
func (s *diskStore) unflushedBytesLocked() int64 {
	if s.immutable == nil {
		return s.active.Bytes()
	}
	return s.active.Bytes() + s.immutable.Bytes()
}

// longestPause bounds one wait for the budget by work that another node waits for. The debt remains.
const longestPause = 10 * time.Second

// Settle makes the next Tree cheap. The tree needs the record that each unflushed one replaces, and the flush reads
// those anyway. So if they are many, and not in the page cache, the store is flushed now instead of later.
func (s *diskStore) Settle(ctx context.Context) error {
	if s.countingReads() <= countBatch || s.disk.Space().Level != Roomy {
		return nil
	}
	// The end of ctx hurries the flush, which cannot be cancelled.
	hurried := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		s.flushWaiters.Add(1)
		close(hurried)
	})
	err := s.flush()
	if !stop() {
		<-hurried
		s.flushWaiters.Add(-1)
	}
	if err != nil {
		return err
	}
	return s.disk.trim()
}

// BackgroundTree is Tree at the expense of the budget. It does not wait for that, because trees that are taken far
// apart differ.
func (s *diskStore) BackgroundTree() (Tree, error) {
	reads, began := int64(s.countingReads()), time.Now()
	tree, err := s.Tree()
	if reads > 0 {
		s.disk.budget().Charge(background.Cost{Operations: reads, Took: time.Since(began)})
	}
	return tree, err
}

// BackgroundAscend is Ascend at the pace of the budget, until ctx ends.
func (s *diskStore) BackgroundAscend(ctx context.Context, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	paced := fillFunc(func(c *chunk, from []byte) (err error) {
		cost := background.Measure(func() { err = s.fill(c, from) })
		pause, cancel := context.WithTimeout(ctx, longestPause)
		defer cancel()
		s.disk.budget().Spend(pause, cost)
		return err
	})
	return chunk{most: chunkRecords}.scan(paced, from, fn)
}

// fillFunc is a function as a chunkSource.
type fillFunc func(c *chunk, from []byte) error

func (f fillFunc) fill(c *chunk, from []byte) error { return f(c, from) }

// affordsCompaction reports whether the budget lets a compaction begin. It never waits while space is short.
func (s *diskStore) affordsCompaction() bool {
	return !s.IsLarge() || s.disk.budget().Lends() || s.disk.Space().Level != Roomy
}

// writeOnBudget is write, and borrows from the budget what a compaction has read, and as much for its writes. A
// compaction cannot pause, because the store's next flush waits for it.
func (s *diskStore) writeOnBudget(w *flushJob) (err error) {
	// One that did not have to wait for the budget is not charged, or the debt would have no bound.
	if !w.compact || !s.IsLarge() || !s.disk.budget().Lends() {
		return s.write(w)
	}
	cost := background.Measure(func() { err = s.write(w) })
	s.disk.budget().Borrow(2 * cost.Operations)
	return err
}
