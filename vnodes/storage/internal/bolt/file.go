package bolt

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// File is an open bbolt database that reports damage as an error. bbolt trusts what it reads,
// so damage shows as a panic or a memory fault. After the first one the database is not touched
// again.
//
// Readers share one read transaction, because beginning one costs more than a lookup. During an
// update, which may have to remap the file, each begins its own. Lookups need none then: an update leaves
// the pages of the version before it alone.
type File struct {
	db     *bbolt.DB
	file   *os.File              // bbolt's own handle
	broken atomic.Pointer[error] // set once: what bbolt panicked with
	newest newestTx
	guard  *commitGuard

	unmapped atomic.Bool
	index    *Index // nil unless it is the file of a store

	sharedMu sync.RWMutex // read-held while shared, or data, is in use
	data     []byte       // the file, mapped for reading
	shared   *Reader      // nil until the first read after an update
	updating bool
	previous *Reader // during an update: what shared was, without its transaction; may be nil
}

// UseIndex makes f the file of a store, whose lookups use ix. It must be called before any transaction.
func (f *File) UseIndex(ix *Index) { f.index = ix }

// Broken reports that bbolt has met damage, so that all calls fail.
func (f *File) Broken() bool { return f.broken.Load() != nil }

// Unmapped reports that a failed commit has lost bbolt's mapping, so that the file must be opened again.
func (f *File) Unmapped() bool { return f.unmapped.Load() }

// PageSize is the size of the file's pages.
func (f *File) PageSize() int64 { return int64(f.db.Info().PageSize) }

// View runs fn in a read transaction. fn must copy what it keeps.
func (f *File) View(fn func(r *Reader) error) error { return f.read(fn, false) }

// Lookup is View for an fn that uses nothing but Find, and may get the version before a running update.
func (f *File) Lookup(fn func(r *Reader) error) error { return f.read(fn, true) }

func (f *File) read(fn func(r *Reader) error, lookup bool) (err error) {
	if e := f.broken.Load(); e != nil {
		return *e
	}
	defer f.catch(&err)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	f.sharedMu.RLock()
	for f.shared == nil {
		if f.updating {
			defer f.sharedMu.RUnlock()
			if lookup && f.previous != nil {
				return fn(f.previous)
			}
			return f.viewAlone(fn)
		}
		f.sharedMu.RUnlock()
		if err := f.share(); err != nil {
			return err
		}
		f.sharedMu.RLock()
	}
	defer f.sharedMu.RUnlock()
	return fn(f.shared)
}

// viewAlone is View in a transaction of its own. The caller holds sharedMu.
func (f *File) viewAlone(fn func(r *Reader) error) error {
	r, err := f.begin()
	if err != nil {
		return err
	}
	defer func() { _ = r.tx.Rollback() }()
	data := f.data
	if !mmap.Live || r.tx.Size() > int64(len(data)) { // the update has outdated the mapping
		if data, err = mmap.File(f.file, r.tx.Size()); err != nil {
			return err
		}
		defer mmap.Free(data)
	}
	if err := r.read(data, f.index); err != nil {
		return err
	}
	return fn(r)
}

// share begins the readers' transaction, unless that is done or an update runs.
func (f *File) share() error {
	f.sharedMu.Lock()
	defer f.sharedMu.Unlock()
	if f.shared != nil || f.updating {
		return nil
	}
	r, err := f.begin()
	if err != nil {
		return err
	}
	if err = f.mapData(r.tx.Size()); err == nil {
		err = r.read(f.data, f.index)
	}
	if err != nil {
		return errors.Join(err, r.tx.Rollback())
	}
	r.points = newPointReader(&r.pages, f.file, f.index)
	f.shared = r
	return nil
}

// mapData maps size bytes of the file. The caller write-locks sharedMu.
func (f *File) mapData(size int64) (err error) {
	if mmap.Live && size == int64(len(f.data)) {
		return nil
	}
	if f.data != nil {
		mmap.Free(f.data)
		f.data = nil
	}
	f.data, err = mmap.File(f.file, size)
	return err
}

// unshare ends the shared transaction and records whether an update is running.
func (f *File) unshare(updating bool) {
	f.sharedMu.Lock()
	defer f.sharedMu.Unlock()
	f.updating = updating
	if f.shared != nil {
		_ = f.shared.tx.Rollback()
		f.previous = f.shared
		f.shared = nil
	}
	if !updating && f.previous != nil {
		f.previous.points.close()
		f.previous = nil
	}
}

func (f *File) begin() (*Reader, error) {
	seen := f.newest.seen()
	tx, err := f.db.Begin(false)
	if err != nil {
		return nil, closedError(err)
	}
	if err := f.newest.check(tx.ID(), seen); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return &Reader{values: values{tx}}, nil
}

// Update runs fn in a write transaction and commits it durably, unless fn fails. After a failed
// commit the state on disk is unknown, unless vfs.IsRetryable says otherwise. Only one update may
// run at a time. Records are updated with UpdateRecords.
func (f *File) Update(fn func(tx *Tx) error) (err error) {
	if e := f.broken.Load(); e != nil {
		return *e
	}
	defer f.catch(&err)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	if f.index != nil {
		_ = f.share() // for lookups; after a failure they begin their own transactions, and report it
	}
	f.unshare(true)
	defer f.unshare(false)
	seen := f.newest.seen()
	tx, err := f.db.Begin(true)
	if err != nil {
		return closedError(err)
	}
	if err = f.newest.check(tx.ID()-1, seen); err == nil {
		err = fn(&Tx{values: values{tx}})
	}
	if err != nil {
		return errors.Join(err, tx.Rollback())
	}
	id := tx.ID()
	if err := f.commit(tx); err != nil {
		return err
	}
	f.newest.raise(int64(id)) // a meta page may be damaged before the next read
	return nil
}

// Freeze keeps updates from beginning, until thaw is called.
func (f *File) Freeze() (thaw func()) {
	tx, err := f.db.Begin(true)
	if err != nil {
		return func() {}
	}
	return func() { _ = tx.Rollback() }
}

// ResidentBytes is the size up to which a file may stay in the process's resident set.
const ResidentBytes = 2 << 20

// ReleasePages unmaps the pages that scans and updates have touched. They stay in the page cache,
// where they need no page tables and are cheaper to reclaim.
func (f *File) ReleasePages() {
	if info, err := f.file.Stat(); err != nil || info.Size() <= ResidentBytes {
		return
	}
	_ = f.View(func(r *Reader) error { // the next read reports an error
		mmap.Release(r.pages.data)
		// bbolt does not remap during a transaction, and has mapped at least what that can reach.
		vfs.ReleaseMapped(f.db.Info().Data, r.tx.Size())
		return nil
	})
}

// catch, deferred, turns a panic of bbolt into record.ErrCorrupt.
func (f *File) catch(err *error) {
	p := recover()
	if p == nil {
		return
	}
	*err = fmt.Errorf("%w: bbolt: %v", record.ErrCorrupt, p)
	f.broken.CompareAndSwap(nil, new(*err)) // a copy, or every read would allocate its err
}

// closedError translates bbolt's error for a closed database to that of a closed store.
func closedError(err error) error {
	if errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
		return wal.ErrClosed
	}
	return err
}

// Close waits for transactions and closes the file. After a panic bbolt may still hold its locks,
// so only the handle is closed and the mapping leaks.
func (f *File) Close() error {
	if f.Broken() {
		if f.shared != nil {
			f.shared.points.close()
		}
		return errors.Join(unlock(f.file), f.file.Close())
	}
	f.unshare(false)
	f.sharedMu.Lock()
	defer f.sharedMu.Unlock()
	if f.data != nil {
		mmap.Free(f.data)
		f.data = nil
	}
	if f.db.IsReadOnly() {
		_ = unlock(f.file) // bbolt leaves that to the close, which a child process between fork and exec delays
	}
	return f.db.Close()
}

// newestTx is the highest transaction id seen in an open database. If a meta page is damaged
// while it is open, bbolt falls back to the older one, whose stale data must not be served.
type newestTx struct{ id atomic.Int64 }

// seen returns the id to pass to check. Call it before beginning the transaction.
func (n *newestTx) seen() int64 { return n.id.Load() }

// check reports, wrapping record.ErrCorrupt, a database whose newest transaction is id
// although a newer one was seen before.
func (n *newestTx) check(id int, seen int64) error {
	if int64(id) < seen {
		return Corrupt("a meta page is damaged: transaction %d came after %d", id, seen)
	}
	n.raise(int64(id))
	return nil
}

// raise notes that id was seen.
func (n *newestTx) raise(id int64) {
	for {
		have := n.id.Load()
		if id <= have || n.id.CompareAndSwap(have, id) {
			return
		}
	}
}
