package vfs

import (
	"fmt"
	"os"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// datasync is fdatasync, again if a signal came first.
func datasync(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err != syscall.EINTR { //nolint:errorlint // a bare errno
			return err
		}
	}
}

// oneCallFails is set when the system, or the file system, has refused writeSynced's one call.
var oneCallFails atomic.Bool

// writeSynced writes b at offset at of f and syncs that part: one call of the system where
// it can be (Linux 4.7), since each has the Go scheduler look for another thread.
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
	return WriteThenSync(osFile{f}, b, at)
}

// writeBack has the system begin to write n bytes at offset at of f to the disk. It
// is a hint: what was refused is left to datasync.
func writeBack(f *os.File, at, n int64) {
	_ = unix.SyncFileRange(int(f.Fd()), at, n, unix.SYNC_FILE_RANGE_WRITE)
}
