package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

func (d *Disk) path(name string) string { return filepath.Join(d.dir, filepath.FromSlash(name)) }

func (d *Disk) newStore(name string) *diskStore {
	return &diskStore{disk: d, name: name, active: newTable(d.blocks), cached: rand.Uint64()}
}

// Create implements Storage.
func (d *Disk) Create(id Identity, name string) (Store, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	if err := cmp.Or(d.log.Err(), d.opts.Creating(name)); err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	s := d.newStore(name)
	s.id = id
	s.expiries = newExpiries(d.opts.Expires, id)
	// Durable, not End: after a crash, positions that were not durable are used again.
	s.state = fileState{file: newFileID(), covered: d.log.Durable(), log: d.log.ID()}
	f, err := createFile(d.fsys, d.path(name), bolt.Records, metaValues(id, &s.state, nil))
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	return d.adopt(s, f)
}

// adopt registers a new store as open, with its file.
func (d *Disk) adopt(s *diskStore, f *bolt.File) (Store, error) {
	s.open = true
	s.loaded = true
	s.file.put(s, f)
	if err := s.noteFile(); err != nil {
		_ = d.notes.forget(s.name) // the note was not stored, and must not be later
		return nil, errors.Join(err, s.file.close(s), vfs.RemoveDurably(d.fsys, s.path()))
	}
	d.mu.Lock()
	closed := d.closed
	if !closed {
		delete(d.blocked, s.name) // it referred to a deleted file
		d.stores[s.name] = s
		d.listed[s.name] = s.state.covered
		d.watched.add(s)
		d.space.noteWritten(d.path(s.name))
	}
	d.mu.Unlock()
	d.limitOpenFiles()
	if closed {
		return nil, errors.Join(ErrClosed, s.file.close(s))
	}
	return s, nil
}

// Open implements Storage.
func (d *Disk) Open(id Identity, name string) (Store, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	s, err := d.acquire(name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	s.lockFlush()
	err = s.load()
	s.flushMu.Unlock()
	if err == nil {
		err = s.id.check(id)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, errors.Join(err, d.abandon(s)))
	}
	return s, nil
}

// errUnlisted refuses a store whose entries in the log were taken for those of a dropped store, and were not replayed.
var errUnlisted = fmt.Errorf("%w: the file was not there when the node started, so it may lack its newest records", ErrCorrupt)

// acquire marks the store under name as open.
func (d *Disk) acquire(name string) (*diskStore, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, ErrClosed
	}
	if b := d.blocked[name]; b != nil {
		return nil, b.err
	}
	s := d.stores[name]
	if s == nil {
		if _, err := system.Stat(d.path(name)); err != nil {
			return nil, err
		}
		if _, listed := d.listed[name]; !listed {
			return nil, errUnlisted
		}
		s = d.newStore(name)
		d.stores[name] = s
	}
	if s.open {
		return nil, errOpen
	}
	s.open = true
	return s, nil
}

// abandon undoes acquire after a failed Open.
func (d *Disk) abandon(s *diskStore) error {
	d.mu.Lock()
	s.open = false
	_, needs := s.oldestUnflushed()
	if !needs {
		d.unregister(s)
	}
	d.mu.Unlock()
	if needs {
		return nil
	}
	return s.file.close(s)
}

// release unregisters a closed store. Unflushed records stay in the log for the next start.
func (d *Disk) release(s *diskStore) error {
	s.lockFlush() // no flush may be reading the memtables
	defer s.flushMu.Unlock()
	at, needs := s.oldestUnflushed()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unregister(s)
	if needs {
		err := fmt.Errorf("store %s was closed before its newest records were written to its file; "+
			"they are still in the commit log, so restart the node to recover them: %w", s.name, ErrClosed)
		d.blocked[s.name] = &blocked{from: at, err: err}
		d.memtableBytes.Add(-s.freeMemtables())
	}
	return nil
}

// unregister takes s off the stores in use, and remembers how far its file is flushed. The caller holds mu.
func (d *Disk) unregister(s *diskStore) {
	delete(d.stores, s.name)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if covered, listed := d.listed[s.name]; listed {
		d.listed[s.name] = max(covered, s.state.covered)
	}
}

// removeFile durably deletes a store's file, after its note.
func (d *Disk) removeFile(name string) error {
	if err := d.notes.forget(name); err != nil {
		return err
	}
	return vfs.RemoveDurably(d.fsys, d.path(name))
}

// forget forgets a store whose file was deleted.
func (d *Disk) forget(s *diskStore) {
	d.removeSchedule(s.ID())
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.stores, s.name)
	delete(d.listed, s.name)
}

// Rename implements Storage.
func (d *Disk) Rename(st Store, name string) error {
	s, ok := st.(*diskStore)
	if !ok || s.disk != d {
		return fmt.Errorf("rename to %s: a store of another storage: %w", name, fs.ErrInvalid)
	}
	if err := checkName(name); err != nil {
		return err
	}
	if err := d.rename(s, name); err != nil {
		return fmt.Errorf("rename to %s: %w", name, err)
	}
	return nil
}

func (d *Disk) rename(s *diskStore, name string) error {
	if s.isClosed() {
		return ErrClosed
	}
	if d.Has(name) {
		return fs.ErrExist
	}
	return d.move(s, name)
}

// move renames the file while it is not in use, in place of any other. It keeps its id, by which the log
// knows it.
func (d *Disk) move(s *diskStore, name string) error {
	s.lockFlush()
	defer s.flushMu.Unlock()
	if s.isClosed() {
		return ErrClosed
	}
	err := d.notes.forget(s.name, name)
	if err == nil {
		err = d.moveFile(s, name)
	}
	if noteErr := s.noteFile(); !vfs.IsRetryable(noteErr) { // else it is stored before the next trim
		return errors.Join(err, noteErr)
	}
	return err
}

func (d *Disk) moveFile(s *diskStore, name string) error {
	s.file.mu.Lock() // prevents reopening by the old name
	defer s.file.mu.Unlock()
	path := d.path(name)
	if err := d.fsys.MakeDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := vfs.RenameDurably(d.fsys, s.path(), path); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.stores, s.name)
	delete(d.listed, s.name)
	delete(d.blocked, name)
	d.stores[name] = s
	d.listed[name] = 0
	d.space.noteWritten(path)
	s.mu.Lock()
	s.name = name
	s.mu.Unlock()
	return nil
}

func (s *diskStore) isClosed() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.closed
}

// List implements Storage. It includes the stores whose files were missing at the start.
func (d *Disk) List() ([]string, error) {
	names, err := d.listFiles()
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, b := range d.blocked {
		if b.missing {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// listFiles returns the names of the stores' files, sorted.
func (d *Disk) listFiles() ([]string, error) {
	return d.files(func(name string) (string, bool) { return name, checkName(name) == nil })
}

// files maps the names of all files through pick and returns those it accepts, sorted.
func (d *Disk) files(pick func(name string) (string, bool)) ([]string, error) {
	var names []string
	err := system.Walk(d.dir, func(path string, e fs.DirEntry) error {
		rel, err := filepath.Rel(d.dir, path)
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		if name, ok := pick(filepath.ToSlash(rel)); ok {
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list files: %w", err)
	}
	slices.Sort(names)
	return names, nil
}

// removeTempFiles deletes incomplete files left by a crash. The log cleans its own directory.
func (d *Disk) removeTempFiles() error {
	parts, err := d.files(func(name string) (string, bool) {
		return name, strings.HasSuffix(name, tempSuffix) && !strings.HasPrefix(name, logDir+"/")
	})
	for _, name := range parts {
		err = errors.Join(err, d.fsys.Remove(d.path(name)))
	}
	return err
}

// Remove implements Storage.
func (d *Disk) Remove(name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	if err := d.remove(name); err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}

func (d *Disk) remove(name string) error {
	d.mu.Lock()
	s := d.stores[name]
	if s != nil && s.open {
		d.mu.Unlock()
		return errOpen
	}
	d.mu.Unlock()
	if s != nil {
		if err := s.markClosed(); err != nil {
			return err
		}
		return s.discard()
	}
	if state, err := peekState(d.path(name)); err == nil {
		d.removeSchedule(state.file)
	}
	if err := d.removeFile(name); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.blocked, name)
	delete(d.listed, name)
	return nil
}

// IdleTree reads the hash tree of a closed, fully flushed store without opening it.
func (d *Disk) IdleTree(name string) (t Tree, ok bool) {
	d.mu.Lock()
	_, listed := d.listed[name]
	idle := listed && d.stores[name] == nil && d.blocked[name] == nil
	d.mu.Unlock()
	if !idle {
		return t, false
	}
	b, err := bolt.PeekMeta(d.path(name), bolt.TreeKey)
	return t, err == nil && t.Parse(b) // otherwise it is damaged or empty: Open will tell which
}
