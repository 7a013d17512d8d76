package storage

import (
	"cmp"
	"hash/fnv"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// flushers is how many flushes run at a time.
const flushers = 2

// A memtable is flushed when it alone exceeds 1/memtableShare of Options.MemtableBytes.
const memtableShare = 4

// A flush writes whole pages or a whole file, however little has changed. So under a light load a memtable gets
// lightAge times as old. A load is light while it has filled less than these shares of the memtables and of the log.
const (
	lightAge           = 20
	lightMemtableShare = 8
	lightLogShare      = 4
)

// retryPause is the delay before a failed flush is retried.
const retryPause = time.Second

// runFlusher flushes the stores that are due, until Close.
func (d *Disk) runFlusher() {
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-d.kick:
		}
		for s := d.nextFlush(time.Now()); s != nil; s = d.nextFlush(time.Now()) {
			d.wake() // another one may be due too
			begun := time.Now()
			ended := d.valve.Flushing()
			err := s.flush()
			ended()
			known := d.flushDone(s, err)
			d.counts.add(begun, err)
			if err == nil {
				err = d.trim()
			}
			d.requestSpaceCheck()
			if err != nil && !known {
				d.logger.Warn("a flush has failed and will be tried again; the writes stay in the commit log", "partition", s.id.Partition, "err", err)
			}
		}
	}
}

// wake wakes a flusher, if one sleeps.
func (d *Disk) wake() { system.Wake(d.kick) }

// tick does periodic work: it wakes a flusher for old memtables, releases memory and evicts
// files.
func (d *Disk) tick() {
	t := time.NewTicker(min(time.Second, d.opts.FlushAge))
	defer t.Stop()
	var lastAppend time.Time
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-d.tooManyOpen:
			d.evictFiles()
		case <-t.C:
			if d.appended.Swap(false) {
				lastAppend = time.Now()
			}
			d.inUse.Store(time.Since(lastAppend) < d.opts.FlushAge)
			d.budget().SetBusy(d.inUse.Load() || d.ReadsWait())
			d.clock.Add(1)
			d.valve.Tick()
			if saturated := d.log.TakeSaturated(); saturated {
				d.valve.Press()
			}
			d.ticks.Add(1)
			d.blocks.Shrink()
			d.index.Tick()
			d.wake()
			d.stall.Broadcast() // the log may have failed
		}
	}
}

// nextFlush picks a store and marks it busy until flushDone; nil if none is due. In order of
// priority: the largest memtable under memory pressure, the oldest if the log is too long, one
// past its age, a file that needs compaction.
func (d *Disk) nextFlush(now time.Time) *diskStore {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.log.Err() != nil {
		return nil
	}
	critical := d.Space().Level == Critical
	if critical && len(d.busy) > 0 {
		return nil // one at a time: each may need temporary space
	}
	var largest, oldest, aged, compact *diskStore
	var size int64
	var from wal.Position
	held := wal.MaxPosition
	for _, b := range d.blocked {
		held = min(held, b.from)
	}
	tables, log := d.memtableBytes.Load(), d.log.SizeBetween(d.log.Start(), wal.MaxPosition)
	pressed := d.oversized.Swap(false) || tables > d.opts.MemtableBytes || log > d.opts.LogBytes
	small := tables < d.opts.MemtableBytes/lightMemtableShare && log < d.opts.LogBytes/lightLogShare
	light := small && d.inUse.Load() && d.Space().Level == Roomy
	watched := d.watched.current()
	for s := range watched {
		if d.stores[s.name] != s {
			delete(watched, s)
			continue
		}
		if d.busy[s] {
			continue
		}
		at, needs := s.oldestUnflushed()
		if s.notBefore.Load() > now.UnixNano() || s.hasFailed() {
			if needs {
				held = min(held, at)
			}
			continue
		}
		if !needs {
			if due := s.needsCompaction(); due && s.affordsCompaction() {
				compact = s
			} else if !due && !s.hasTombstones() {
				delete(watched, s)
			}
			continue
		}
		if s.replaysTooMuch(at) {
			d.busy[s] = true
			return s
		}
		if n := s.pending.Load(); n > size {
			largest, size = s, n
		}
		if oldest == nil || at < from {
			oldest, from = s, at
		}
		if critical || s.isAged(now, light) {
			aged = s
		}
		if aged != nil && !pressed { // no other store can come first
			d.busy[aged] = true
			return aged
		}
	}
	d.pinnedLog.Store(uint64(held))
	due := cmp.Or(aged, compact)
	switch {
	case size > d.opts.MemtableBytes/memtableShare, largest != nil && d.memtableBytes.Load() > d.opts.MemtableBytes:
		due = largest
	case d.logLength() > d.opts.LogBytes && oldest != nil:
		due = oldest
	}
	if due != nil {
		d.busy[due] = true
	}
	return due
}

// replaysTooMuch reports whether a store that bypasses the memtable has more of the log, from at on, than it would without
// Options.WriteBuffer. A restart puts its entries into a memtable after all, and no other limit counts those.
func (s *diskStore) replaysTooMuch(at wal.Position) bool {
	d := s.disk
	if d.ageFactor <= 1 {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mirror != nil && d.log.SizeBetween(at, wal.MaxPosition) > d.usualLogBytes
}

// isAged reports whether a store with unflushed records has waited long enough. The caller holds Disk.mu.
func (s *diskStore) isAged(now time.Time, light bool) bool {
	since := s.since.Load()
	if since == 0 {
		return true // its last attempt has failed
	}
	waited, age := now.Sub(time.Unix(0, since)), s.disk.age(s.name)
	if float64(waited) <= float64(age)*s.disk.ageFactor {
		return false
	}
	return !light || waited/lightAge > age || s.needsCompaction()
}

// age is FlushAge with a jitter per store, so that stores are not all flushed at once.
func (d *Disk) age(name string) time.Duration {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // never fails
	return d.opts.FlushAge + time.Duration(float64(d.opts.FlushAge)*float64(h.Sum32())/(1<<32))
}

// flushDone records the result of a flush. known reports a repeated lack of resources, which need
// not be logged again.
func (d *Disk) flushDone(s *diskStore, err error) (known bool) {
	if err != nil {
		s.notBefore.Store(time.Now().Add(retryPause).UnixNano())
	}
	d.mu.Lock()
	delete(d.busy, s)
	d.mu.Unlock()
	d.stallMu.Lock()
	defer d.stallMu.Unlock()
	if err == nil || vfs.IsExhausted(err) {
		known = err != nil && d.flushErr != nil
		d.flushErr = err
		d.valve.SetFailing(err != nil)
	}
	d.stall.Broadcast()
	return known
}

// trim discards the part of the log that all stores have flushed, after their notes say so.
func (d *Disk) trim() error {
	needed := d.log.End() // read first: later appends are after it
	start := d.log.Start()
	d.mu.Lock()
	for _, b := range d.blocked {
		needed = min(needed, b.from)
	}
	for _, s := range d.stores {
		if needed.Segment() <= start.Segment() {
			break // nothing can be trimmed
		}
		if at, ok := s.oldestUnflushed(); ok {
			needed = min(needed, at)
		}
	}
	d.mu.Unlock()
	if needed.Segment() <= start.Segment() {
		return nil
	}
	if err := d.notes.advance(d.flushed); err != nil {
		return err
	}
	return d.log.Trim(needed)
}

// grown accounts for n more bytes in the memtable of s, and triggers a flush if needed.
func (d *Disk) grown(s *diskStore, n int64) {
	if n == 0 {
		return
	}
	total := d.memtableBytes.Add(n)
	if total-d.space.seen.Load() > d.opts.MemtableBytes/8 {
		d.requestSpaceCheck()
	}
	oversized := s.pending.Load() > d.opts.MemtableBytes/memtableShare
	if oversized {
		d.oversized.Store(true)
	}
	if oversized || total > d.opts.MemtableBytes {
		d.wake()
	}
}

// freed accounts for n freed bytes and wakes stalled appends.
func (d *Disk) freed(n int64) {
	d.memtableBytes.Add(-n)
	d.stallMu.Lock()
	d.stall.Broadcast()
	d.stallMu.Unlock()
}

// urgent reports whether flushes should run unthrottled.
func (d *Disk) urgent() bool {
	return d.flushWaiters.Load() > 0 || d.stopping() || d.Full() || d.valve.Pressed() ||
		d.memtableBytes.Load() > d.opts.MemtableBytes*9/8 || d.logLength() > d.opts.LogBytes*5/4
}

// logLength is the size of the log without what no flush can free: its spare segments and its pinned part.
func (d *Disk) logLength() int64 {
	return d.log.SizeBetween(d.log.Start(), wal.Position(d.pinnedLog.Load()))
}

// stallBytes is the total memtable size at which Append blocks.
func (o *Options) stallBytes() int64 { return o.MemtableBytes * 3 / 2 }

// awaitMemory blocks while the memtables exceed stallBytes. It fails if they cannot be flushed. It is the last resort:
// writers slow down earlier, as package pressure tells them.
func (d *Disk) awaitMemory() error {
	if d.memtableBytes.Load() <= d.opts.stallBytes() {
		return nil
	}
	d.stallMu.Lock()
	defer d.stallMu.Unlock()
	for d.memtableBytes.Load() > d.opts.stallBytes() {
		switch err := d.log.Err(); {
		case err != nil:
			return err
		case d.stallClosed:
			return ErrClosed
		case d.flushErr != nil:
			return d.flushErr
		}
		d.wake()
		d.stall.Wait()
	}
	return nil
}

// HasHeadroom reports whether the memtables and the log's segment are well below the sizes at which Append blocks.
func (d *Disk) HasHeadroom() bool {
	return d.memtableBytes.Load() <= d.opts.MemtableBytes*5/4 && !d.log.AppendMayWait()
}
