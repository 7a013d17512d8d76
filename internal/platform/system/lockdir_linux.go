package system

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// LockDir locks an open directory until UnlockDir. The error wraps [syscall.EWOULDBLOCK] if the lock is held.
//
// It does not use flock, which operators use on the same directory, as in "flock DIR ringcore start". Linux keeps the
// locks of fcntl apart from those. But a directory cannot be opened for writing, so it can only get a shared lock. Each
// caller therefore takes one, and then looks for another. Of two callers at least the later one finds the other.
func LockDir(dir *os.File) error {
	if err := unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}); err != nil {
		return err
	}
	other := unix.Flock_t{Type: unix.F_WRLCK}
	err := unix.FcntlFlock(dir.Fd(), unix.F_OFD_GETLK, &other)
	if err == nil && other.Type != unix.F_UNLCK {
		err = unix.EWOULDBLOCK
	}
	if err != nil {
		return errors.Join(err, UnlockDir(dir))
	}
	return nil
}

// UnlockDir ends a LockDir, as Unlock ends a Lock.
func UnlockDir(dir *os.File) error {
	return unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
}
