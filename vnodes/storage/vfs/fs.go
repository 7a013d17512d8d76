package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"unsafe"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// FS is a file system. It is safe for concurrent use.
type FS interface {
	// Create creates a file with size bytes of zeros allocated. With size 0 it grows as it is
	// written.
	Create(path string, size int64) (File, error)
	Open(path string) (File, error)
	// List is the names of the files in dir, sorted.
	List(dir string) ([]string, error)
	// MakeDir makes dir and the parents that it lacks, durably.
	MakeDir(dir string) error
	// Rename and Remove are durable after SyncDir.
	Rename(from, to string) error
	Remove(path string) error
	SyncDir(dir string) error
	// Space returns the bytes available to this process on the disk of dir, and the total.
	Space(dir string) (free, total int64, err error)
}

// File is an open file.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Size() (int64, error)
	// Sync makes earlier writes durable.
	Sync() error
	// Commit writes b within the file's size and syncs it, through u if that is not nil. After an
	// error the content of that range is unknown. It is for logs: it may overwrite what follows b with
	// zeros, and only Commit and Close may be called after it.
	Commit(u *Ring, b []byte, at int64) error
	// WriteBack starts writing a range to the disk and does not wait.
	WriteBack(at, n int64)
}

// OS is the operating system's FS.
type OS struct {
	Off fastpath.Off // set by tests
}

type osFile struct {
	*os.File
	direct directLog
	cached bool // it never bypasses the page cache
}

func (o OS) file(f *os.File) *osFile { return &osFile{File: f, cached: o.Off.Has(fastpath.DirectIO)} }

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f *osFile) Sync() error {
	if system.IsScratch(f.Name()) {
		return nil
	}
	return datasync(f.File)
}

func (f *osFile) WriteBack(at, n int64) {
	if !system.IsScratch(f.Name()) {
		writeBack(f.File, at, n)
	}
}

// AwaitWriteBack waits for what WriteBack has started in the first n bytes. It makes nothing durable.
// A later Sync may not report its error again.
func AwaitWriteBack(f File, n int64) error {
	if f, ok := f.(*osFile); ok {
		return awaitWriteBack(f.File, n)
	}
	return nil
}

// WriteThenSync implements Commit with two calls.
func WriteThenSync(f File, b []byte, at int64) error {
	if _, err := f.WriteAt(b, at); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return nil
}

// Create writes the zeros: a sparse file would allocate blocks during every sync.
func (o OS) Create(path string, size int64) (File, error) {
	f, err := system.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if size == 0 {
		return o.file(f), nil
	}
	if err = o.file(f).fill(size); err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(path))
	}
	return o.file(f), nil
}

// Open implements FS.
func (o OS) Open(path string) (File, error) {
	f, err := system.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return o.file(f), nil
}

// List implements FS.
func (OS) List(dir string) ([]string, error) {
	entries, err := system.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// MakeDir implements FS.
func (o OS) MakeDir(dir string) error {
	switch info, err := system.Stat(dir); {
	case errors.Is(err, system.ErrBadLink):
		return err
	case err == nil && info.IsDir():
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := o.MakeDir(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return o.SyncDir(parent)
}

// Rename implements FS.
func (OS) Rename(from, to string) error { return system.Rename(from, to) }

// Remove implements FS.
func (OS) Remove(path string) error { return os.Remove(path) }

// SyncDir implements FS.
func (OS) SyncDir(dir string) error { return system.SyncDir(dir) }

// RenameDurably renames a file durably. If it replaces a symbolic link, the link's target is deleted.
func RenameDurably(fsys FS, from, to string) error {
	replaced, err := system.Target(to)
	if err != nil {
		return err
	}
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	if replaced != to {
		_ = fsys.Remove(replaced) // nothing leads to it any more
	}
	if filepath.Dir(from) == filepath.Dir(to) {
		return nil
	}
	return fsys.SyncDir(filepath.Dir(from))
}

// RemoveDurably deletes a file durably; it is no error if there is none. The target of a symbolic link is deleted after
// the link, so that a crash leaves no broken link.
func RemoveDurably(fsys FS, path string) error {
	target, err := system.Target(path)
	if err == nil {
		err = fsys.Remove(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	if target != path {
		_ = fsys.Remove(target) // nothing leads to it any more
	}
	return nil
}

// Reserve allocates the first size bytes of the file at path, so that writes there succeed on a
// full disk. It does nothing on file systems without fallocate.
func Reserve(path string, size int64) error { return system.Reserve(path, size) }

// IsDiskFull reports whether err means a lack of disk space.
func IsDiskFull(err error) bool { return system.IsDiskFull(err) }

// IsExhausted reports whether err means a lack of disk space, descriptors or memory.
func IsExhausted(err error) bool {
	return IsDiskFull(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// IsRetryable reports whether opening, creating or updating a bbolt file failed for lack of
// resources and changed nothing. A transaction's failed sync is not retryable, as it may have
// lost data; bbolt returns it without a path.
func IsRetryable(err error) bool {
	var path *fs.PathError
	var unmade *NotCreatedError
	return IsExhausted(err) && (errors.As(err, &path) || errors.As(err, &unmade))
}

// NotCreatedError wraps a failure that left no file behind.
type NotCreatedError struct{ Err error }

func (e *NotCreatedError) Error() string { return e.Err.Error() }

func (e *NotCreatedError) Unwrap() error { return e.Err }

// A log is written once and seldom read, so it bypasses the page cache where the file system allows.
// That saves allocating and writing back pages, and leaves the cache to the records.

// directBlock is the alignment of the offset, length and memory of a direct write.
const directBlock = 4096

// directLog is the state of a file's commits.
type directLog struct {
	begun     bool
	inline    bool   // see writesInline
	buf       []byte // begins with the block that holds end; nil if the file uses the page cache
	end, size int64
}

// directBuffers passes the buffer of one segment on to the next.
var directBuffers = sync.Pool{New: func() any { return new(aligned(directBlock)) }}

func (f *osFile) Close() error {
	if buf := f.direct.buf; buf != nil {
		f.direct.buf = nil
		directBuffers.Put(&buf)
	}
	return f.File.Close()
}

// Commit writes whole blocks. It returns to the page cache for good at the first write that cannot be
// direct.
func (f *osFile) Commit(u *Ring, b []byte, at int64) error {
	d := &f.direct
	if !d.begun && !f.cached {
		f.beginDirect(at)
	}
	if d.buf == nil {
		return u.commit(f.File, b, at, false)
	}
	head := int(at % directBlock)
	used := head + len(b)
	start := at - int64(head)
	length := (used + directBlock - 1) &^ (directBlock - 1)
	if at == d.end && start+int64(length) <= d.size {
		if length > len(d.buf) {
			old := d.buf
			d.buf = aligned(length + length/2)
			copy(d.buf, old[:head])
		}
		copy(d.buf[head:], b)
		clear(d.buf[used:length])
		if err := u.commit(f.File, d.buf[:length], start, d.inline); !errors.Is(err, syscall.EINVAL) { // else the disk has larger blocks
			copy(d.buf, d.buf[used-used%directBlock:used])
			d.end += int64(len(b))
			return err
		}
	}
	d.buf = nil
	if err := setDirect(f.File, false); err != nil {
		return err
	}
	return u.commit(f.File, b, at, false)
}

// beginDirect prepares direct commits from offset at on, if it can.
func (f *osFile) beginDirect(at int64) {
	f.direct.begun = true
	buf := *directBuffers.Get().(*[]byte)
	head := at % directBlock
	size, err := f.Size()
	if err == nil {
		_, err = f.ReadAt(buf[:head], at-head)
	}
	if err == nil && setDirect(f.File, true) == nil {
		f.direct.buf = buf
		f.direct.end = at
		f.direct.size = size
		f.direct.inline = writesInline(f.File)
	}
}

// fill writes size bytes of zeros. Its writes are short, because the log's commits queue behind them.
func (f *osFile) fill(size int64) error {
	zeros := aligned(int(min(size, 256<<10)))
	var at int64
	write := func() error {
		for ; at < size; at += int64(len(zeros)) {
			if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-at)], at); err != nil {
				return err
			}
		}
		return nil
	}
	if !f.cached && setDirect(f.File, true) == nil {
		if err := write(); err != nil && !errors.Is(err, syscall.EINVAL) { // else the rest is not aligned
			return err
		}
		if err := setDirect(f.File, false); err != nil {
			return err
		}
	}
	return write()
}

// aligned returns n zeros whose address is a multiple of directBlock.
//
//go:noinline
func aligned(n int) []byte {
	b := make([]byte, n+directBlock) // on the heap, where it does not move
	return b[-uintptr(unsafe.Pointer(&b[0]))%directBlock:][:n]
}
