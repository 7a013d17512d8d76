package storage

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

// storeFile is a store's bbolt file. It is opened on demand and evicted when idle.
type storeFile struct {
	used   atomic.Int64 // the disk's clock at the last use
	pinned atomic.Bool  // not to be evicted; see pin

	mu      sync.RWMutex // read-held while the file is in use
	bolt    *bolt.File   // nil: not open
	closed  bool
	refusal error // why it is not opened again; see refuse
}

// use runs fn with the file of s open.
func (f *storeFile) use(s *diskStore, fn func(*bolt.File) error) error {
	f.mu.RLock()
	for !f.usable() {
		f.mu.RUnlock()
		if err := f.open(s); err != nil {
			return err
		}
		s.disk.limitOpenFiles()
		f.mu.RLock()
	}
	defer f.mu.RUnlock()
	if now := s.disk.clock.Load(); f.used.Load() != now {
		f.used.Store(now)
	}
	return fn(f.bolt)
}

// wouldWait reports whether use would wait: the file is not open, or is opened again when its readers are done.
func (f *storeFile) wouldWait() bool {
	if !f.mu.TryRLock() {
		return true
	}
	defer f.mu.RUnlock()
	return !f.usable()
}

// usable reports whether the file is open and mapped. The caller holds mu.
func (f *storeFile) usable() bool { return f.bolt != nil && !f.bolt.Unmapped() }

func (f *storeFile) open(s *diskStore) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return ErrClosed
	}
	if f.usable() || f.refusal != nil {
		return f.refusal
	}
	if err := f.release(s); err != nil {
		return err
	}
	b, err := bolt.OpenStore(s.disk.fsys, s.path())
	if err != nil {
		return err
	}
	f.put(s, b)
	return nil
}

// put makes b the open file. The caller holds mu, or has not shared f yet.
func (f *storeFile) put(s *diskStore, b *bolt.File) {
	f.bolt = b
	b.UseIndex(&s.disk.index)
	f.used.Store(s.disk.clock.Add(1)) // most recently used
	s.disk.fileOpened()
}

// isOpenElsewhere reports whether a file is open, and is another than that of info, which may be nil.
func (f *storeFile) isOpenElsewhere(info fs.FileInfo) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.usable() && !f.bolt.Is(info)
}

// refuse closes the file, whose content is not the store's, and has each later use fail with why.
func (f *storeFile) refuse(s *diskStore, why error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refusal = why
	_ = f.release(s) // nothing in it counts
}

// pin keeps the file open until unpin. During a rewrite, reopening it by name could find its
// replacement, which is locked. The caller holds flushMu.
func (f *storeFile) pin(s *diskStore) error {
	return f.use(s, func(*bolt.File) error {
		f.pinned.Store(true)
		return nil
	})
}

func (f *storeFile) unpin() { f.pinned.Store(false) }

// replace waits for readers and makes b the open file. It returns the old one, if it was open,
// for the caller to close outside the lock.
func (f *storeFile) replace(s *diskStore, b *bolt.File) (old *bolt.File, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, errors.Join(ErrClosed, b.Close())
	}
	old = f.bolt
	if old != nil {
		s.disk.open.Add(-1)
	}
	f.put(s, b)
	return old, nil
}

// reopen waits for readers and opens the file again, so that they see what was appended to it.
func (f *storeFile) reopen(s *diskStore) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.release(s); err != nil || f.closed {
		return err
	}
	if b, err := bolt.OpenStore(s.disk.fsys, s.path()); err == nil { // else the next use tries again, and reports it
		f.put(s, b)
	}
	return nil
}

// evict closes the file, unless it is in use, pinned or broken, and reports whether it did.
func (f *storeFile) evict(s *diskStore) (bool, error) {
	if !f.mu.TryLock() {
		return false, nil
	}
	defer f.mu.Unlock()
	if f.bolt == nil || f.pinned.Load() || f.bolt.Broken() {
		return false, nil
	}
	return true, f.release(s)
}

// releasePages is bolt.File.ReleasePages, if the file is open and was used at or after a time of the
// disk's clock.
func (f *storeFile) releasePages(since int64) {
	if f.used.Load() < since || !f.mu.TryRLock() {
		return
	}
	defer f.mu.RUnlock()
	if f.bolt != nil {
		f.bolt.ReleasePages()
	}
}

// releasePause is how long mapped pages stay resident.
const releasePause = 5 * time.Second

// releasePages keeps large files out of the resident set, until Close.
func (d *Disk) releasePages() {
	// A file is visited twice after its last use has begun, because that may still have been running.
	for since, last := int64(0), int64(0); system.Sleep(d.ctx, releasePause); since, last = last, d.clock.Load() {
		for _, s := range d.allStores() {
			s.file.releasePages(since)
		}
	}
}

// close closes the file permanently.
func (f *storeFile) close(s *diskStore) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	return f.release(s)
}

// release closes the file, if it is open. The caller write-locks mu.
func (f *storeFile) release(s *diskStore) error {
	if f.bolt == nil {
		return nil
	}
	err := f.bolt.Close()
	f.bolt = nil
	s.disk.open.Add(-1)
	return err
}

// fileOpened counts an open file, and requests eviction if there are too many.
func (d *Disk) fileOpened() {
	if d.open.Add(1) > int64(d.opts.OpenFiles) {
		system.Wake(d.tooManyOpen)
	}
}

// limitOpenFiles makes the caller evict files if background eviction falls behind. The caller
// holds no lock.
func (d *Disk) limitOpenFiles() {
	if d.open.Load() > 2*int64(d.opts.OpenFiles) {
		d.evictFiles()
	}
}

// evictFiles closes the least recently used files while too many are open.
func (d *Disk) evictFiles() {
	crowded := func() bool { return d.open.Load() > int64(d.opts.OpenFiles) } // others may close some meanwhile
	if !crowded() {
		return
	}
	all := d.allStores()
	slices.SortFunc(all, func(a, b *diskStore) int { return cmp.Compare(a.file.used.Load(), b.file.used.Load()) })
	for _, s := range all {
		if !crowded() {
			return
		}
		if _, err := s.file.evict(s); err != nil {
			d.logger.Warn("a partition's idle file could not be closed", "partition", s.id.Partition, "err", err)
		}
	}
}
