package storage

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// flushCounts counts background flushes.
type flushCounts struct {
	done   atomic.Int64
	failed atomic.Int64
	took   atomic.Int64 // total duration in ns
}

// add counts a flush that ended with err.
func (c *flushCounts) add(begun time.Time, err error) {
	if err == nil {
		c.done.Add(1)
	} else {
		c.failed.Add(1)
	}
	c.took.Add(int64(time.Since(begun)))
}

// DiskStats are a Disk's state and counters.
type DiskStats struct {
	Space             Space
	Refused           int64 // requests refused for lack of space
	LogEnd            wal.Position
	LogBytes          int64
	LogByRing         bool // the log is written through io_uring
	TableBytes        int64
	OpenFiles         int64
	Checkpoints       int64 // successful background flushes
	CheckpointsFailed int64
	CheckpointTime    time.Duration // total duration of background flushes
	LogErr            error         // why the log has failed, nil if it has not
	FailedStores      []FailedStore // sorted by name
}

// FailedStore is a store that takes no more writes.
type FailedStore struct {
	Name string
	Err  error
}

// Stats returns the current state and counters.
func (d *Disk) Stats() DiskStats {
	return DiskStats{
		Space: d.Space(), Refused: d.space.refused.Load(), TableBytes: d.memtableBytes.Load(), OpenFiles: d.open.Load(),
		LogEnd: d.log.End(), LogBytes: d.log.Size(), LogByRing: d.log.UsesRing(), LogErr: d.log.Err(),
		Checkpoints: d.counts.done.Load(), CheckpointsFailed: d.counts.failed.Load(),
		CheckpointTime: time.Duration(d.counts.took.Load()), FailedStores: d.failedStores(),
	}
}

// failedStores lists the stores that accept no more writes.
func (d *Disk) failedStores() []FailedStore {
	d.mu.Lock()
	defer d.mu.Unlock()
	var failed []FailedStore
	for name, s := range d.stores {
		s.mu.RLock()
		if s.failed != nil {
			failed = append(failed, FailedStore{Name: name, Err: s.failed})
		}
		s.mu.RUnlock()
	}
	slices.SortFunc(failed, func(a, b FailedStore) int { return strings.Compare(a.Name, b.Name) })
	return failed
}
