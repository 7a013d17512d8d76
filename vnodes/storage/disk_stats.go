package storage

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// flushCounts count what the keepers have done.
type flushCounts struct {
	done   atomic.Int64
	failed atomic.Int64
	took   atomic.Int64 // ns, of both
}

// add counts one that ended with err.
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
	Refused           int64 // for want of room: commands, effects, chunks and sessions
	LogEnd            wal.Position
	LogBytes          int64
	LogByRing         bool // io_uring writes the log; else plain calls do, at a third more CPU per write
	TableBytes        int64
	OpenFiles         int64
	Checkpoints       int64 // by the keepers, that succeeded
	CheckpointsFailed int64
	CheckpointTime    time.Duration // spent in both
	LogErr            error         // why the log is lost, nil if it is not
	FailedStores      []FailedStore // those that take no more writes, by name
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

// failedStores are those that take no more writes.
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
