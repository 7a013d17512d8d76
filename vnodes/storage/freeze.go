package storage

import (
	"maps"
	"slices"
)

// freezeLog waits until nothing is on its way to the disk and keeps it so.
func freezeLog(l *commitLog) (thaw func()) {
	for {
		l.mu.Lock()
		if len(l.groups) == 0 && l.durableEnd() == positionOf(l.active.number, l.offset) {
			return l.mu.Unlock
		}
		l.mu.Unlock()
		_ = l.flush()
	}
}

// Freeze stops all flushes and log writes until thaw is called, so that a copy of the
// directory shows what a crash would leave. It is for crash tests.
func (d *Disk) Freeze() (thaw func()) {
	d.mu.Lock()
	stores := slices.Collect(maps.Values(d.stores))
	d.mu.Unlock()
	for _, s := range stores {
		s.checkpointing.Lock()
	}
	thawLog := freezeLog(d.log)
	return func() {
		thawLog()
		for _, s := range stores {
			s.checkpointing.Unlock()
		}
	}
}

// Freeze is Disk.Freeze for the journal.
func (j *Journal) Freeze() (thaw func()) {
	if j.file != nil {
		if tx, err := j.file.db.Begin(true); err == nil {
			return func() { _ = tx.Rollback() }
		}
	}
	return func() {}
}
