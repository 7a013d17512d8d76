package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// fillSync is how many bytes a filler writes between syncs. It keeps the last sync short.
const fillSync = 32 << 20

// filler bulk-loads a store from sorted records by writing its bbolt file sequentially. It
// bypasses the log, where it would delay other stores' writes, and the memtable.
//
//	Append, keys ascending → pages → writeback → done
//	empty or unordered Append, a read, FinishFill → the file is finished; a diskStore takes over
//
// Until it is finished the file has a temporary name, and a restart deletes it.
type filler struct {
	disk *Disk
	id   Identity
	name string

	expiries expiries

	mu       sync.Mutex
	out      vfs.File
	w        *bolt.Writer
	last     []byte // the last key
	digest   Digest
	tree     Tree
	maxTime  uint64
	stored   []byte // scratch for a record
	synced   int64  // bytes of the file
	finished Store  // once set, all calls go to it
	failed   error  // why appends are refused
}

// Fill creates a store for bulk loading. It is fastest while keys ascend, and becomes an ordinary
// store otherwise. Its records survive Close or a crash only after FinishFill.
func (d *Disk) Fill(id Identity, name string) (Store, error) {
	f, err := d.newFiller(id, name)
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	return f, nil
}

func (d *Disk) newFiller(id Identity, name string) (*filler, error) {
	if err := errors.Join(checkName(name), d.log.Err(), d.opts.Creating(name)); err != nil {
		return nil, err
	}
	out, err := createTemp(d.fsys, d.path(name))
	if err != nil {
		return nil, err
	}
	return &filler{disk: d, id: id, name: name, expiries: newExpiries(d.opts.Expires, id), out: out, w: bolt.NewWriter(out, bolt.Records)}, nil
}

// count adds w to the file's digest and hash tree.
func (f *filler) count(w *Write) {
	tally{&f.digest, &f.tree}.add(w.Key, recordDigest(w.Key, &w.Record))
	f.maxTime = max(f.maxTime, w.Record.Stamp.Time)
	f.last = append(f.last[:0], w.Key...)
}

// Append implements Store.
func (f *filler) Append(writes []Write, done func(error)) {
	f.mu.Lock()
	if f.finished == nil && f.failed == nil && len(writes) > 0 && f.ascending(writes) {
		if err := f.put(writes); err != nil {
			f.failed = f.nameError(err)
		}
		err := f.failed
		f.mu.Unlock()
		done(err)
		return
	}
	st, err := f.finishLocked()
	f.mu.Unlock()
	if err != nil || len(writes) == 0 {
		done(err)
		return
	}
	st.Append(writes, done)
}

// ascending reports whether writes are valid and continue in key order.
func (f *filler) ascending(writes []Write) bool {
	last := f.last
	for i := range writes {
		if bytes.Compare(writes[i].Key, last) <= 0 {
			return false
		}
		last = writes[i].Key
	}
	return CheckWrites(writes) == nil
}

// put waits for the writeback of earlier appends. That limits a transfer to the speed of the disk, and
// keeps the disk's queue short for the log.
func (f *filler) put(writes []Write) error {
	earlier := f.w.Pushed()
	f.expiries.note(f.expiries.find(nil, writes), writes)
	for i := range writes {
		w := &writes[i]
		f.stored = record.Append(f.stored[:0], w.Key, &w.Record)
		f.w.Put(w.Key, f.stored)
		f.count(w)
	}
	switch {
	case f.w.Err() != nil || f.w.Pushed() == earlier:
		return f.w.Err()
	case f.w.Pushed()-f.synced < fillSync:
		return vfs.AwaitWriteBack(f.out, earlier)
	}
	f.synced = f.w.Pushed()
	return f.out.Sync()
}

func (f *filler) nameError(err error) error { return fmt.Errorf("fill %s: %w", f.name, err) }

// FinishFill makes a store from Fill durable and returns an ordinary store that replaces it. Any
// other store is returned unchanged.
func FinishFill(st Store) (Store, error) {
	if f, ok := st.(*filler); ok {
		return f.finish()
	}
	return st, nil
}

// finish completes the file and returns its diskStore.
func (f *filler) finish() (Store, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.finishLocked()
}

func (f *filler) finishLocked() (Store, error) {
	if f.finished == nil && f.failed == nil {
		st, err := f.finishFile()
		if err != nil {
			f.failed = f.nameError(err)
		} else {
			f.finished = st
		}
	}
	return f.finished, f.failed
}

func (f *filler) finishFile() (Store, error) {
	d := f.disk
	s := d.newStore(f.name)
	s.id = f.id
	s.expiries = f.expiries
	s.maxTime = f.maxTime
	// The log has no entries for this file yet.
	s.state = fileState{digest: f.digest, maxTime: f.maxTime, file: newFileID(), covered: d.log.Durable(), log: d.log.ID()}
	part := d.path(f.name) + tempSuffix
	if err := errors.Join(f.w.Finish(metaValues(f.id, &s.state, &f.tree)), f.out.Close()); err != nil {
		return nil, err
	}
	b, err := bolt.OpenUnchecked(part)
	if err != nil {
		return nil, err
	}
	if err := vfs.RenameDurably(d.fsys, part, d.path(f.name)); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	s.use.size = fileSize(d.path(f.name))
	s.use.rewritten = s.use.size
	s.use.since = time.Now()
	s.saveSchedule()
	return d.adopt(s, b)
}

// Sync waits for pending appends. It does not finish the file.
func (f *filler) Sync() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.finished != nil && f.failed == nil {
		return f.finished.Sync()
	}
	return f.failed
}

// Digest implements Store.
func (f *filler) Digest() Digest {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.finished != nil {
		return f.finished.Digest()
	}
	return f.digest
}

// CountSome implements Counter.
func (f *filler) CountSome() (more bool) {
	f.mu.Lock()
	c, ok := f.finished.(Counter)
	f.mu.Unlock()
	return ok && c.CountSome()
}

// MaxTime implements Store.
func (f *filler) MaxTime() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.finished != nil {
		return f.finished.MaxTime()
	}
	return f.maxTime
}

// Close implements Store. An unfinished file is deleted.
func (f *filler) Close() error {
	whole, err := f.end()
	if whole != nil {
		return whole.Close()
	}
	return err
}

// Drop implements Store.
func (f *filler) Drop() error {
	whole, err := f.end()
	if whole != nil {
		return whole.Drop()
	}
	return err
}

// end makes further appends fail, and deletes the file if it is unfinished.
func (f *filler) end() (whole Store, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.finished == nil && !errors.Is(f.failed, ErrClosed) {
		err = errors.Join(f.out.Close(), vfs.RemoveDurably(f.disk.fsys, f.disk.path(f.name)+tempSuffix))
	}
	f.failed = ErrClosed
	return f.finished, err
}

// The remaining methods finish the file first.

// Latest implements Store.
func (f *filler) Latest(key []byte) (vnodes.Record, bool, error) {
	st, err := f.finish()
	if err != nil {
		return vnodes.Record{}, false, err
	}
	return st.Latest(key)
}

// Get implements Store.
func (f *filler) Get(key []byte) (vnodes.Record, bool, error) {
	st, err := f.finish()
	if err != nil {
		return vnodes.Record{}, false, err
	}
	return st.Get(key)
}

// Ascend implements Store.
func (f *filler) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	st, err := f.finish()
	if err != nil {
		return err
	}
	return st.Ascend(from, fn)
}

// Tree implements Store.
func (f *filler) Tree() (Tree, error) {
	st, err := f.finish()
	if err != nil {
		return Tree{}, err
	}
	return st.Tree()
}

// ID implements Store.
func (f *filler) ID() uint64 {
	st, err := f.finish()
	if err != nil {
		return 0
	}
	return st.ID()
}
