package bolt

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Commits do not store bbolt's list of free pages. When bbolt opens such a file for writing, it reads all
// trees to find them, in a goroutine whose panic could not be recovered. So a file is either checked
// in full before that, or given an empty list.

// ErrLocked reports that a file is open elsewhere.
var ErrLocked = errors.New("it is open already")

// Open opens the database at path after checking its structure. The error
// wraps fs.ErrNotExist or record.ErrCorrupt.
func Open(path string) (*File, error) {
	return openAfter(path, func(f *os.File, size int64) error { return Check(f, size, nil) })
}

// OpenStore is Open in a time that does not depend on the file's size. The records of a large file
// are left to the checks of reads, flushes and the scrub.
func OpenStore(fsys vfs.FS, path string) (*File, error) {
	return openAfter(path, func(f *os.File, size int64) error {
		if size > tuning.Of(fsys).LargeBytes {
			if err := checkAllButRecords(f, size); err != nil {
				return err
			}
			if err := forgetFreePages(fsys, path, f); !vfs.IsExhausted(err) {
				return err
			}
		}
		return Check(f, size, nil)
	})
}

// OpenUnchecked opens a file that a Writer has just finished.
func OpenUnchecked(path string) (*File, error) { return open(path, false) }

// OpenReadOnly opens a file for View alone, without checking it.
func OpenReadOnly(path string) (*File, error) { return open(path, true) }

// openAfter calls prepare under a shared lock of the file, and then opens it for writing.
func openAfter(path string, prepare func(f *os.File, size int64) error) (*File, error) {
	f, err := open(path, true)
	if err != nil {
		return nil, cmp.Or(checkLength(path), err)
	}
	info, err := f.file.Stat()
	if err == nil {
		err = prepare(f.file, info.Size())
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return open(path, false)
}

// forgetFreePages commits an empty list of free pages to the file, unless it has one. The pages that were
// free stay unused until the file is rewritten. They count as waste, so compaction bounds them.
func forgetFreePages(fsys vfs.FS, path string, f *os.File) (err error) {
	m, err := currentMetaPage(f)
	if err != nil || m.hasEmptyFreeList(f) {
		return err
	}
	out, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	return commitEmptyFreeList(out, m)
}

// checkLength reports a file that ends within its meta pages. bbolt refuses such a file with
// errors that do not identify damage.
func checkLength(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	m, err := readMetaPage(f, 0)
	if info, statErr := f.Stat(); err == nil && statErr == nil && info.Size() < 2*m.pageSize {
		err = Corrupt("%d bytes long", info.Size())
	}
	return err
}

// growBytes is the step in which bbolt extends a file.
const growBytes = 256 << 10

// lockTimeout is how long opening a file waits for its lock.
const lockTimeout = time.Second

// open opens path without checking it. Unless readOnly, a missing file is created.
func open(path string, readOnly bool) (*File, error) {
	f := &File{guard: newCommitGuard()}
	err := f.open(path, readOnly)
	if err == nil {
		return f, nil
	}
	if f.Broken() && f.file != nil {
		_ = f.Close() // otherwise bbolt has done that
	}
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, ErrLocked
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum),
		errors.Is(err, bolterrors.ErrVersionMismatch):
		return nil, fmt.Errorf("%w: %w", record.ErrCorrupt, err)
	}
	return nil, system.RecoverErrno(err)
}

func (f *File) open(path string, readOnly bool) (err error) {
	defer f.catch(&err)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	f.db, err = bbolt.Open(path, 0o600, &bbolt.Options{
		Timeout:        lockTimeout,
		FreelistType:   bbolt.FreelistMapType,
		NoFreelistSync: true,
		NoSync:         system.IsScratch(path),
		NoGrowSync:     system.IsScratch(path),
		NoStatistics:   true,
		ReadOnly:       readOnly,
		Logger:         f.guard,
		OpenFile: func(name string, flag int, mode fs.FileMode) (*os.File, error) {
			file, err := system.OpenFile(name, flag, mode)
			f.file = file
			return file, err
		},
	})
	if err == nil {
		f.db.AllocSize = growBytes
	}
	return err
}

// The buckets of a store's file.
const (
	Records = "records" // stored forms of records
	Meta    = "meta"    // values under the keys below
)

// The keys in Meta.
const (
	IdentityKey = "identity"
	StateKey    = "state" // begins with the number of records, u64 big endian
	TreeKey     = "tree"  // sorts last, so that startup need not read it
)

// addChecksum prefixes v with a checksum of key and v. It is for values other than records.
func addChecksum(key string, v []byte) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, record.ChecksumSize+len(v)), record.Checksum([]byte(key), v))
	return append(b, v...)
}

// verifyChecksum undoes addChecksum. The result shares b's memory.
func verifyChecksum(key string, b []byte) ([]byte, error) {
	if len(b) < record.ChecksumSize || binary.BigEndian.Uint32(b) != record.Checksum([]byte(key), b[record.ChecksumSize:]) {
		return nil, fmt.Errorf("checksum of %q: %w", key, record.ErrCorrupt)
	}
	return b[record.ChecksumSize:], nil
}

// PeekMeta is ReadMeta for the file at path.
func PeekMeta(path, key string) (value []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return ReadMeta(f, info.Size(), key)
}

// ReadMeta returns the value under key in the meta bucket of a file of size bytes. It takes a few small reads, and no lock.
func ReadMeta(r io.ReaderAt, size int64, key string) ([]byte, error) {
	p, err := readPages(r, size)
	if err != nil {
		return nil, err
	}
	meta, err := p.topBucket(Meta)
	if err != nil {
		return nil, err
	}
	stored, err := p.lookup(meta, key)
	if err != nil {
		return nil, err
	}
	return verifyChecksum(key, stored)
}

// Is reports whether f is the file that info describes. It is false if info is nil, and true if that cannot be told.
func (f *File) Is(info fs.FileInfo) bool {
	own, err := f.file.Stat()
	return info != nil && (err != nil || os.SameFile(own, info))
}
