package vfs

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"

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
		case err == unix.ENOSYS, err == unix.EOPNOTSUPP, err == unix.EINVAL: //nolint:errorlint // likewise
			oneCallFails.Store(true)
		case err != nil:
			return fmt.Errorf("write and sync: %w", err)
		default:
			b, at = b[n:], at+int64(n)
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
