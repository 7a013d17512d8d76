package storagetest

import (
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// FaultFS calls a fault function before each operation, without a lock. The function may
// fail the operation or block.
type FaultFS struct {
	vfs.FS
	mu    sync.Mutex
	fault func(op, path string) error
}

// NewFaultFS wraps the real file system.
func NewFaultFS() *FaultFS { return &FaultFS{FS: vfs.OS{}} }

// Set installs the fault function; nil removes it.
func (f *FaultFS) Set(fault func(op, path string) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault = fault
}

func (f *FaultFS) ask(op, path string) error {
	f.mu.Lock()
	fault := f.fault
	f.mu.Unlock()
	if fault == nil {
		return nil
	}
	return fault(op, path)
}

// Create implements vfs.FS.
func (f *FaultFS) Create(path string, size int64) (vfs.File, error) {
	if err := f.ask("create", path); err != nil {
		return nil, err
	}
	file, err := f.FS.Create(path, size)
	return &faultFile{File: file, files: f, path: path}, err
}

// Open implements vfs.FS.
func (f *FaultFS) Open(path string) (vfs.File, error) {
	if err := f.ask("open", path); err != nil {
		return nil, err
	}
	file, err := f.FS.Open(path)
	return &faultFile{File: file, files: f, path: path}, err
}

// Rename implements vfs.FS.
func (f *FaultFS) Rename(from, to string) error {
	if err := f.ask("rename", to); err != nil {
		return err
	}
	return f.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (f *FaultFS) Remove(path string) error {
	if err := f.ask("remove", path); err != nil {
		return err
	}
	return f.FS.Remove(path)
}

// SyncDir implements vfs.FS.
func (f *FaultFS) SyncDir(dir string) error {
	if err := f.ask("sync of folder", dir); err != nil {
		return err
	}
	return f.FS.SyncDir(dir)
}

// faultFile is a file of a FaultFS.
type faultFile struct {
	vfs.File
	files *FaultFS
	path  string
}

func (f *faultFile) ReadAt(b []byte, at int64) (int, error) {
	if err := f.files.ask("read", f.path); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, at)
}

func (f *faultFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.files.ask("write", f.path); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

func (f *faultFile) Sync() error {
	if err := f.files.ask("sync", f.path); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *faultFile) Commit(_ *vfs.Ring, b []byte, at int64) error { return vfs.WriteThenSync(f, b, at) }

// Stall lets the next operation op on a file of the log hang: stalled is closed
// when it does, release lets it go on.
func (f *FaultFS) Stall(op string) (stalled <-chan struct{}, release func()) {
	begun, end := make(chan struct{}), make(chan struct{})
	var once sync.Once
	f.Set(func(o, path string) error {
		if o != op || filepath.Base(filepath.Dir(path)) != "log" {
			return nil
		}
		once.Do(func() { close(begun) })
		<-end
		return nil
	})
	return begun, sync.OnceFunc(func() { close(end) })
}

// SpaceFS reports the free space that the test sets.
type SpaceFS struct {
	vfs.FS
	Free atomic.Int64
}

// SpaceTotal is the size of a SpaceFS.
const SpaceTotal = 100 << 20

// NewSpaceFS wraps under, with all space free.
func NewSpaceFS(under vfs.FS) *SpaceFS {
	f := &SpaceFS{FS: under}
	f.Free.Store(SpaceTotal)
	return f
}

// Space implements vfs.FS.
func (f *SpaceFS) Space(string) (free, total int64, err error) {
	return f.Free.Load(), SpaceTotal, nil
}
