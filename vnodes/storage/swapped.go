package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringcore/ringcore/internal/platform/datadir"
)

// This file finds the files that were deleted or replaced under a running Disk. The scrub cannot: it reads by name, so it
// sees an intact file or none, while the Disk goes on acknowledging writes into one that no start will ever open.
//
// What is still open or in memory is written anew. The rest is reported as damage.

// Receipt says how far the commit log is durable; see Options.Receipt.
func (d *Disk) Receipt() []byte { return d.log.Receipt() }

// Abandon makes the Disk acknowledge nothing and write no file any more, because its folder is no longer its own.
func (d *Disk) Abandon(why error) {
	d.log.Fail(why)
	for _, s := range d.allStores() {
		s.mu.Lock()
		if s.failed == nil {
			d.memtableBytes.Add(-s.memoryLocked())
			s.failed = why
		}
		s.mu.Unlock()
	}
}

// Names returns those of all stores, open or not, in no order. Unlike List, it reads no folder.
func (d *Disk) Names() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.listed))
}

// CheckLog continues the commit log in a new file if its current one is gone. All that was in that is in the memtables
// too, so a flush makes it unnecessary. In an idle log it reads nothing.
func (d *Disk) CheckLog() error {
	fault := d.log.CheckSegment()
	if fault == nil {
		return nil
	}
	d.logger.Error("the commit log's file was deleted or replaced; the log goes on in a new file, and its writes are being flushed from memory: "+
		"find out what has changed the data directory", "err", fault)
	if err := d.log.LeaveSegment(); err != nil {
		return err
	}
	d.CheckStores() // their files may be gone too
	return errors.Join(d.Flush(), d.trim())
}

// CheckStores looks at the file of each store. One goroutine at a time may call it and CheckLog.
func (d *Disk) CheckStores() {
	names := d.Names()
	before := d.unswapped
	d.unswapped = make(map[string]datadir.Held, len(names))
	for _, name := range names {
		held := before[name]
		if held.Touched() {
			held = datadir.Hold(d.path(name)) // first, so that the next round sees any change during the check
			d.checkStore(name)
		}
		d.unswapped[name] = held
	}
}

// checkStore checks a file that has changed. That of a closed store need only exist, since load compares its state.
func (d *Disk) checkStore(name string) {
	if s := d.storeNamed(name); s != nil {
		s.checkFile()
		return
	}
	gone := func() bool {
		missing := !d.Has(name) // first: a file is deleted before it is taken off the list
		d.mu.Lock()
		defer d.mu.Unlock()
		_, listed := d.listed[name]
		return missing && listed && d.stores[name] == nil
	}
	if gone() && d.opts.Damaged != nil {
		d.opts.Damaged(name, gone, fmt.Errorf("%w: %s %w", ErrCorrupt, d.path(name), datadir.ErrSwapped))
	}
}

// swap is what has happened to a store's file.
type swap int

const (
	inPlace  swap = iota
	detached      // its name is gone, or leads to another file, but the store still has it open
	vanished      // the name leads to nothing or to other content, and the store has no other access
)

// findSwap may err unless flushMu is held.
func (s *diskStore) findSwap() swap {
	s.mu.RLock()
	want := s.state
	ended := s.closed || s.failed != nil || want.file == 0
	s.mu.RUnlock()
	path := s.path()
	info, err := os.Stat(path)
	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case ended, err != nil && !missing:
		return inPlace
	case s.file.isOpenElsewhere(info):
		return detached
	case missing:
		return vanished
	}
	found, err := peekState(path)
	if err == nil && (found.file != want.file || found.covered < want.covered) {
		return vanished
	}
	return inPlace // damage is left to the scrub
}

// checkFile writes the store's file anew if it was swapped and its content is at hand, and else fails the store.
func (s *diskStore) checkFile() {
	if s.findSwap() == inPlace {
		return
	}
	fault := fmt.Errorf("%w: %s %w", ErrCorrupt, s.path(), datadir.ErrSwapped)
	s.flushMu.Lock()
	found := s.findSwap()
	restorable := found == detached || found == vanished && s.copy != nil
	s.mu.Lock()
	s.use.damaged = s.use.damaged || restorable
	s.mu.Unlock()
	s.flushMu.Unlock()
	switch {
	case restorable:
		s.disk.logger.Error("a partition's file was deleted or replaced, and is being written anew: find out what has changed the data directory", "err", fault)
		err := s.disk.fsys.MakeDir(filepath.Dir(s.path()))
		if err == nil {
			err = s.flush()
		}
		if err == nil {
			return
		}
	case found == vanished:
		s.file.refuse(s, fault)
	default:
		return
	}
	_ = s.fail(fault) // it is reported as damage
	if s.mirror != nil && s.hasFailed() {
		s.disk.log.Fail(fault) // its user cannot go on without it
	}
}
