package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// Quarantined is a damaged store whose file was set aside for Salvage.
type Quarantined struct {
	name string       // the store's former name
	path string       // the file's current path
	file uint64       // its id in the log, 0 if that is not known
	from wal.Position // if kept, the log is pinned here until ReleaseLog
	kept bool
}

// damaged reports s to Options.Damaged.
func (d *Disk) damaged(s *diskStore, name string, err error) {
	if d.opts.Damaged != nil {
		d.opts.Damaged(name, func() bool { return d.storeNamed(name) == s }, err)
	}
}

// storeNamed is the store that is known under name, nil if there is none.
func (d *Disk) storeNamed(name string) *diskStore {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stores[name]
}

// Corrupt returns the errors of the stores that cannot be opened because of damage.
func (d *Disk) Corrupt() map[string]error {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make(map[string]error)
	for name, b := range d.blocked {
		if errors.Is(b.err, ErrCorrupt) {
			all[name] = b.err
		}
	}
	return all
}

// Quarantine closes the store under name and durably renames its file, replacing an earlier
// quarantined one. Its log entries are kept until ReleaseLog; after a restart, until the next
// trim.
func (d *Disk) Quarantine(name string) (*Quarantined, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	a := &Quarantined{name: name, path: d.path(name) + quarantineSuffix}
	s := d.storeNamed(name)
	if s != nil {
		_ = s.markClosed() // its user may have done so
		_ = d.log.Sync()   // runs pending callbacks
		s.dropping.Store(true)
		s.lockFlush()
		defer s.flushMu.Unlock()
		_ = s.file.close(s) // it is damaged
		a.file = s.ID()
		a.from, a.kept = s.oldestUnflushed()
	} else if state, err := peekState(d.path(name)); err == nil {
		a.file = state.file
	} else {
		a = d.FindQuarantined(name) // an earlier attempt may have renamed it
	}
	d.mu.Lock()
	if b := d.blocked[name]; b != nil && b.from != wal.MaxPosition {
		a.from, a.kept = b.from, true
	}
	d.mu.Unlock()
	err := vfs.RenameDurably(d.fsys, d.path(name), a.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("quarantine %s: %w", name, err)
	}
	d.mu.Lock()
	delete(d.blocked, name)
	if d.stores[name] == s {
		delete(d.stores, name)
	}
	if a.kept {
		d.blocked[name+quarantineSuffix] = &blocked{err: ErrCorrupt, from: a.from}
	}
	d.mu.Unlock()
	if s != nil {
		d.freed(s.freeMemtables()) // last: until now they pinned the log
	}
	return a, nil
}

// FindQuarantined returns the store that was quarantined under name before a restart.
func (d *Disk) FindQuarantined(name string) *Quarantined {
	a := &Quarantined{name: name, path: d.path(name) + quarantineSuffix}
	if state, err := peekState(a.path); err == nil {
		a.file, a.from = state.file, state.covered
	}
	return a
}

// ReleaseLog allows the log entries of a to be trimmed.
func (d *Disk) ReleaseLog(a *Quarantined) error {
	d.mu.Lock()
	delete(d.blocked, a.name+quarantineSuffix)
	d.mu.Unlock()
	return d.trim()
}

// RemoveQuarantined deletes the quarantined file of name, if there is one.
func (d *Disk) RemoveQuarantined(name string) error {
	return vfs.RemoveDurably(d.fsys, d.path(name)+quarantineSuffix)
}

// ListQuarantined returns the former names of the quarantined files, sorted.
func (d *Disk) ListQuarantined() ([]string, error) {
	return d.files(func(name string) (string, bool) { return strings.CutSuffix(name, quarantineSuffix) })
}

// Has reports whether there is a file under name.
func (d *Disk) Has(name string) bool {
	_, err := os.Lstat(d.path(name))
	return err == nil
}

// Salvage calls take with the records of a quarantined store whose checksums match, from its file
// and from the log. They come in no order and include old versions, so the caller must merge
// them. The file's records with keys of 16 KiB or more are not found.
func (d *Disk) Salvage(a *Quarantined, take func([]Write) error) error {
	err := bolt.Salvage(a.path, func(found []bolt.Found) error {
		writes := make([]Write, len(found))
		for i, f := range found {
			writes[i] = Write(f)
		}
		return take(writes)
	})
	if err != nil || a.file == 0 {
		return err
	}
	return d.log.Scan(a.file, a.from, func(_ wal.Position, payload []byte) error {
		if writes, err := ParseWrites(payload); err == nil {
			return take(writes)
		}
		return nil
	})
}
