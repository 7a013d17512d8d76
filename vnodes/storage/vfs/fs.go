package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/system"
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

func (f *osFile) Sync() error           { return datasync(f.File) }
func (f *osFile) WriteBack(at, n int64) { writeBack(f.File, at, n) }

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
	entries, err := os.ReadDir(dir)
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
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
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

// RenameDurably renames a file durably.
func RenameDurably(fsys FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	if filepath.Dir(from) == filepath.Dir(to) {
		return nil
	}
	return fsys.SyncDir(filepath.Dir(from))
}

// RemoveDurably deletes a file durably; it is no error if there is none.
func RemoveDurably(fsys FS, path string) error {
	err := fsys.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// Reserve allocates the first size bytes of the file at path, so that writes there succeed on a
// full disk. It does nothing on file systems without fallocate.
func Reserve(path string, size int64) error { return system.Reserve(path, size) }
