package storage

import (
	"hash/fnv"
	"time"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// flushers is how many checkpoints run at a time.
const flushers = 2

// memtableShare is the part of all tables' memory that one table may take before it
// is written, so that no transaction becomes very large.
const memtableShare = 4

// retryPause is the delay before a failed flush is retried.
const retryPause = time.Second

// runFlusher is a keeper: it writes the stores that are due.
func (d *Disk) runFlusher() {
	for {
		select {
		case <-d.stop:
			return
		case <-d.kick:
		}
		for s := d.nextFlush(time.Now()); s != nil; s = d.nextFlush(time.Now()) {
			d.wake() // another one may be due too
			begun := time.Now()
			err := s.flush()
			known := d.flushDone(s, err)
			d.counts.add(begun, err)
			if err == nil {
				err = d.trim()
			}
			d.requestSpaceCheck()
			if err != nil && !known {
				d.logger.Warn("checkpoint put off", "partition", s.id.Partition, "err", err)
			}
		}
	}
}

// wake wakes a keeper, if one sleeps.
func (d *Disk) wake() {
	signal(d.kick)
}

// tick wakes a keeper now and then, for what is due by age, and closes files that
// are idle when too many are open.
func (d *Disk) tick() {
	t := time.NewTicker(min(time.Second, d.opts.FlushAge))
	defer t.Stop()
	for {
		select {
		case <-d.stop:
			return
		case <-d.tooManyOpen:
			d.evictFiles()
		case <-t.C:
			d.clock.Add(1)
			d.blocks.shrink()
			d.wake()
			d.stall.Broadcast() // the log may have failed
		}
	}
}

// nextFlush is a store to be written now, nil if none is. It counts as busy until done.
func (d *Disk) nextFlush(now time.Time) *diskStore {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.log.Err() != nil {
		return nil
	}
	critical := d.Space().Level == Critical
	if critical && len(d.busy) > 0 {
		return nil // one at a time: each may need room of its own for a while
	}
	var largest, oldest, aged, wasteful *diskStore
	var size int64
	var from wal.Position
	held := wal.MaxPosition
	for _, b := range d.blocked {
		held = min(held, b.from)
	}
	for _, s := range d.stores {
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
			if s.needsCompaction() {
				wasteful = s
			}
			continue
		}
		if n := s.pending.Load(); n > size {
			largest, size = s, n
		}
		if oldest == nil || at < from {
			oldest, from = s, at
		}
		since := s.since.Load() // read after needs: an Append sets it before it lets needs see its records
		if since == 0 || critical || now.Sub(time.Unix(0, since)) > d.age(s.name) {
			aged = s // also one whose last attempt has failed
		}
	}
	d.pinnedLog.Store(uint64(held))
	due := aged
	switch {
	case size > d.opts.MemtableBytes/memtableShare, largest != nil && d.memtableBytes.Load() > d.opts.MemtableBytes:
		due = largest
	case d.logTooLong() && oldest != nil:
		due = oldest
	}
	if due == nil {
		due = wasteful
	}
	if due != nil {
		d.busy[due] = true
	}
	return due
}

// age spreads the checkpoints of stores that are written to at the same time.
func (d *Disk) age(name string) time.Duration {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // never fails
	return d.opts.FlushAge + time.Duration(float64(d.opts.FlushAge)*float64(h.Sum32())/(1<<32))
}

// flushDone ends a checkpoint of s, and reports whether err says what is known: that
// there is no room.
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
	}
	d.stall.Broadcast()
	return known
}

// trim shortens the log by what all stores have in their files.
func (d *Disk) trim() error {
	needed := d.log.End() // looked at first: what comes later is behind it
	d.mu.Lock()
	for _, b := range d.blocked {
		needed = min(needed, b.from)
	}
	for _, s := range d.stores {
		if at, ok := s.oldestUnflushed(); ok {
			needed = min(needed, at)
		}
	}
	d.mu.Unlock()
	return d.log.Trim(needed)
}

// grown counts n bytes more in the tables, the last of them in that of s.
func (d *Disk) grown(s *diskStore, n int64) {
	if n == 0 {
		return
	}
	total := d.memtableBytes.Add(n)
	if total-d.space.seen.Load() > d.opts.MemtableBytes/8 {
		d.requestSpaceCheck()
	}
	if total > d.opts.MemtableBytes || s.pending.Load() > d.opts.MemtableBytes/memtableShare {
		d.wake()
	}
}

// freed counts n bytes less in the tables.
func (d *Disk) freed(n int64) {
	d.memtableBytes.Add(-n)
	d.stallMu.Lock()
	d.stall.Broadcast()
	d.stallMu.Unlock()
}

// urgent reports whether checkpoints must not take their time.
func (d *Disk) urgent() bool {
	return d.flushWaiters.Load() > 0 || d.memtableBytes.Load() > d.opts.MemtableBytes*9/8 || d.logTooLong()
}

// logTooLong reports whether checkpoints have to shorten the log: what it keeps for stores
// that cannot be written does not count.
func (d *Disk) logTooLong() bool {
	return d.log.SizeBefore(wal.Position(d.pinnedLog.Load())) > d.opts.LogBytes
}

// stallBytes is the memory of tables at which Append waits.
func (o *Options) stallBytes() int64 { return o.MemtableBytes * 3 / 2 }

// awaitMemory waits while the tables are over their limit. The error says why that
// would not help.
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

// HasHeadroom reports whether an Append would not wait for room in the tables, nor soon.
func (d *Disk) HasHeadroom() bool { return d.memtableBytes.Load() <= d.opts.MemtableBytes*5/4 }

// signal wakes who waits for ch, which has one slot, or will wait.
func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default: // it is nudged already
	}
}
