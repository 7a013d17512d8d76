package sim

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// DiskSize is the size of every simulated disk.
const DiskSize = 8 << 30

const defaultCommitTime = 300 * time.Microsecond

// Disk is the condition of a machine's disk.
type Disk struct {
	Free       int64         // what the disk reports; at 0, no file can be created or grow, and AwaitWrite fails
	CommitTime time.Duration // mean time of a commit of the log; 300 µs if zero
	Capacity   Capacity      // shared by commits, flushes and all other writes
	Hung       bool          // no commit ends
	// Fault, if not nil, is called before each create, open, read, write, sync, rename and remove, and may
	// fail it. It must not wait, because the caller may hold a mutex.
	Fault func(op, path string) error
}

var soundDisk = Disk{Free: DiskSize / 2}

// SetDisk changes the condition of the machine's disk. It lasts through restarts.
func (m *Machine) SetDisk(change func(*Disk)) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	before := m.disk.Capacity
	change(&m.disk)
	if m.disk.Capacity != before {
		m.device = device{}
	}
	m.notify()
}

// HealDisk makes the disk fast, sound and half empty.
func (m *Machine) HealDisk() { m.SetDisk(func(d *Disk) { *d = soundDisk }) }

// Disk returns the condition of the machine's disk.
func (m *Machine) Disk() Disk {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	return m.disk
}

var errPowerOff = errors.New("the simulated process has ended")

// files is a process's view of the disk. It passes operations to the real file system, and records how to undo
// those that are not synced.
type files struct {
	vfs.OS
	machine       *Machine
	memtableBytes int64
	tuning        tuning.Storage

	mu      sync.Mutex // held over real I/O, never over a wait
	frozen  bool
	written map[string]*unsynced // by path
	names   []nameChange         // not synced, oldest first
}

// unsynced is what a power failure may take from a file.
type unsynced struct {
	writes []undoWrite // oldest first
	commit *write      // under way, and not yet in the real file
}

type write struct {
	at   int64
	data []byte
}

// undoWrite has the bytes that a write replaced, and the size of the file before it.
type undoWrite struct {
	write
	size int64
}

// nameChange has the files that paths named before one operation: hard links to them, or "" for none.
type nameChange map[string]string

func newFiles(m *Machine) *files { return &files{machine: m, written: make(map[string]*unsynced)} }

// do runs an operation on the real file system, unless the process has ended or a fault is injected.
func (d *files) do(op, path string, run func(Disk) error) error {
	disk := d.machine.Disk()
	if disk.Fault != nil {
		if err := disk.Fault(op, path); err != nil {
			return &fs.PathError{Op: op, Path: path, Err: err}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.frozen {
		return errPowerOff
	}
	return run(disk)
}

// changeNames runs an operation that changes what paths name. d.mu is held.
func (d *files) changeNames(run func() error, paths ...string) error {
	before := make(nameChange)
	for _, path := range paths {
		link, err := d.machine.world.keep(path)
		if err != nil {
			return err
		}
		before[path] = link
	}
	if err := run(); err != nil {
		before.forget()
		return err
	}
	d.names = append(d.names, before)
	return nil
}

func (d *files) Create(path string, size int64) (f vfs.File, err error) {
	err = d.do("create", path, func(disk Disk) error {
		if disk.Free <= 0 {
			return &fs.PathError{Op: "create", Path: path, Err: syscall.ENOSPC}
		}
		return d.changeNames(func() (err error) {
			delete(d.written, path)
			f, err = d.open(path, os.O_CREATE|os.O_TRUNC)
			if err == nil {
				err = f.(*file).real.Truncate(size)
			}
			return err
		}, path)
	})
	return f, err
}

func (d *files) Open(path string) (f vfs.File, err error) {
	err = d.do("open", path, func(Disk) error {
		f, err = d.open(path, 0)
		return err
	})
	return f, err
}

func (d *files) open(path string, flags int) (vfs.File, error) {
	f, err := system.OpenFile(path, os.O_RDWR|flags, 0o600)
	if err != nil {
		return nil, err
	}
	if d.written[path] == nil {
		d.written[path] = new(unsynced)
	}
	return &file{files: d, real: f, state: d.written[path]}, nil
}

func (d *files) MakeDir(dir string) error {
	return d.do("create", dir, func(Disk) error { return os.MkdirAll(dir, 0o700) })
}

func (d *files) Rename(from, to string) error {
	return d.do("rename", to, func(Disk) error {
		err := d.changeNames(func() error { return d.OS.Rename(from, to) }, from, to)
		if err == nil {
			d.written[to] = d.written[from]
			delete(d.written, from)
		}
		return err
	})
}

func (d *files) Remove(path string) error {
	return d.do("remove", path, func(Disk) error {
		delete(d.written, path)
		return d.changeNames(func() error { return d.OS.Remove(path) }, path)
	})
}

func (d *files) SyncDir(dir string) error {
	return d.do("sync", dir, func(Disk) error {
		d.names = slices.DeleteFunc(d.names, func(c nameChange) bool {
			for path := range c {
				if filepath.Dir(path) == dir {
					c.forget()
					return true
				}
			}
			return false
		})
		return nil
	})
}

func (d *files) Space(string) (free, total int64, err error) {
	return d.machine.Disk().Free, DiskSize, nil
}

// file is an open file of a simulated disk.
type file struct {
	files *files
	real  *os.File
	state *unsynced
}

func (f *file) Close() error           { return f.real.Close() }
func (f *file) WriteBack(int64, int64) {}

func (f *file) Size() (int64, error) { return f.real.Seek(0, io.SeekEnd) }

func (f *file) ReadAt(b []byte, at int64) (n int, err error) {
	err = f.files.do("read", f.real.Name(), func(Disk) error {
		n, err = f.real.ReadAt(b, at)
		return err
	})
	return n, err
}

func (f *file) WriteAt(b []byte, at int64) (n int, err error) {
	f.files.machine.cacheWrite(len(b))
	err = f.files.do("write", f.real.Name(), func(disk Disk) error {
		size, err := f.Size()
		if err != nil {
			return err
		}
		if disk.Free <= 0 && at+int64(len(b)) > size {
			return &fs.PathError{Op: "write", Path: f.real.Name(), Err: syscall.ENOSPC}
		}
		old := make([]byte, max(0, min(int64(len(b)), size-at)))
		if _, err := f.real.ReadAt(old, at); err != nil {
			return err
		}
		f.state.writes = append(f.state.writes, undoWrite{write{at, old}, size})
		n, err = f.real.WriteAt(b, at)
		return err
	})
	return n, err
}

func (f *file) Sync() error {
	return f.files.do("sync", f.real.Name(), func(Disk) error {
		f.state.writes = nil
		return nil
	})
}

// Commit is the only operation of a file that takes time.
func (f *file) Commit(_ *vfs.Ring, b []byte, at int64) error {
	err := f.files.do("write", f.real.Name(), func(Disk) error {
		f.state.commit = &write{at, bytes.Clone(b)}
		return nil
	})
	if err != nil {
		return err
	}
	f.files.awaitCommit(len(b))
	return f.files.do("sync", f.real.Name(), func(Disk) error {
		*f.state = unsynced{}
		_, err := f.real.WriteAt(b, at)
		return err
	})
}

// AwaitWrite stands for a synced write that bypasses Files, and is called before it. It takes as long as a commit,
// and returns the error that the write would get.
func (p *Process) AwaitWrite(path string) error {
	p.files.awaitCommit(pageBytes)
	return p.files.do("write", path, func(disk Disk) error {
		if disk.Free <= 0 {
			return &fs.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
		}
		return nil
	})
}

// awaitCommit waits for as long as the disk takes, and then while it hangs or the machine is paused.
func (d *files) awaitCommit(bytes int) {
	m := d.machine
	m.world.mu.Lock()
	took := m.world.between(cmp.Or(m.disk.CommitTime, defaultCommitTime))
	took += m.device.enqueue(m.disk.Capacity.timeToWrite(bytes))
	m.world.mu.Unlock()
	time.Sleep(took)
	for {
		m.world.mu.Lock()
		held := m.paused || m.disk.Hung
		changed := m.changed
		m.world.mu.Unlock()
		if !held || d.isFrozen() {
			return
		}
		<-changed
	}
}

func (d *files) isFrozen() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.frozen
}
