package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// datasync calls fdatasync, retrying on EINTR.
func datasync(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err != syscall.EINTR { //nolint:errorlint // a bare errno
			return err
		}
	}
}

// oneCallFails is set once pwritev2 with RWF_DSYNC has been refused.
var oneCallFails atomic.Bool

// writeSynced writes and syncs b in one system call where possible (Linux 4.7), because each
// blocking call makes the Go scheduler hand over to another thread.
func writeSynced(f *os.File, b []byte, at int64) error {
	fd := int(f.Fd())
	for len(b) > 0 && !oneCallFails.Load() {
		n, err := unix.Pwritev2(fd, [][]byte{b}, at, unix.RWF_DSYNC)
		switch {
		case err == unix.EINTR: //nolint:errorlint // a bare errno
		case err == unix.ENOSYS, err == unix.EOPNOTSUPP, err == unix.EINVAL: //nolint:errorlint // a bare errno
			oneCallFails.Store(true)
		case err != nil:
			return fmt.Errorf("write and sync: %w", err)
		default:
			b = b[n:]
			at += int64(n)
		}
	}
	if len(b) == 0 {
		return nil
	}
	return WriteThenSync(&osFile{File: f}, b, at)
}

// writeBack starts writeback of a range. Errors are left for datasync to report.
func writeBack(f *os.File, at, n int64) {
	_ = unix.SyncFileRange(int(f.Fd()), at, n, unix.SYNC_FILE_RANGE_WRITE)
}

// setDirect makes the reads and writes of f bypass the page cache, or use it again.
func setDirect(f *os.File, on bool) error {
	flags := 0
	if on {
		flags = unix.O_DIRECT
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, flags)
	return err
}

func awaitWriteBack(f *os.File, n int64) error {
	err := unix.SyncFileRange(int(f.Fd()), 0, n, unix.SYNC_FILE_RANGE_WAIT_BEFORE)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINTR) { // as in some sandboxes
		return nil
	}
	return err
}

func adviseRandom(fd uintptr) { _ = unix.Fadvise(int(fd), 0, 0, unix.FADV_RANDOM) } // only advice

// readCached fills b from the page cache. The call does not block, so it bypasses Go's scheduler.
func readCached(fd uintptr, b []byte, at int64) error {
	v := unix.Iovec{Base: &b[0]}
	v.SetLen(len(b))
	// A 64-bit kernel ignores the upper half of the offset, and takes it all from the lower.
	n, _, errno := unix.RawSyscall6(unix.SYS_PREADV2, fd, uintptr(unsafe.Pointer(&v)), 1, uintptr(at), uintptr(at>>32), unix.RWF_NOWAIT)
	switch {
	case errno == 0 && int(n) == len(b):
		return nil
	case errno == 0, errno == unix.EAGAIN, errno == unix.EINTR:
		return ErrWouldBlock
	}
	return errno
}

// ReleaseMapped takes n bytes of a read-only file mapping out of the process's resident set. They
// stay readable, and in the page cache.
func ReleaseMapped(address uintptr, n int64) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, address, uintptr(n), unix.MADV_DONTNEED) // only advice
}

const canReclaim = true

// orphanSize is the size of f, or 0 if it still has a name, such as a hard link in somebody's copy.
func orphanSize(f *os.File) int64 {
	var st syscall.Stat_t
	if syscall.Fstat(int(f.Fd()), &st) != nil || st.Nlink != 0 {
		return 0
	}
	return st.Size
}

// blockSize is the unit of st's counts. On Linux, Bsize is only the preferred size of a transfer:
// virtiofs and NFS report up to 1 MiB there.
func blockSize(st *syscall.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
