//go:build !windows

package system

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// OpenFile is [os.OpenFile], for files that are renamed, replaced or removed while they are open.
func OpenFile(name string, flag int, perm os.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

// Rename is [os.Rename], and works while either file is open through OpenFile.
func Rename(from, to string) error { return os.Rename(from, to) }

func syncOpenDir(d *os.File) error { return Sync(d) }

// Lock locks f exclusively until Unlock. The error wraps [syscall.EWOULDBLOCK] if the lock is
// held.
func Lock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

// Unlock ends a Lock. Closing f does not while a child process has a copy of it, between fork and exec.
func Unlock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }

// CPUTime is what this process has used since its start.
func CPUTime() time.Duration {
	var r syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &r) != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// IsDiskFull reports whether err says that there is no room for a write.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// The errors of this system for a port that is taken, and for one at which nobody listens.
const (
	AddrInUse = syscall.EADDRINUSE
	Refused   = syscall.ECONNREFUSED
)

// IsAddrInUse reports whether err means "address already in use".
func IsAddrInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }

// IsRefused reports whether err means "connection refused".
func IsRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// GiveToOwnerOf gives the file at path the owner and group of another, if this process is root's and both files exist.
func GiveToOwnerOf(other, path string) error {
	info, err := os.Stat(other)
	if err != nil || os.Geteuid() != 0 {
		return unless(os.ErrNotExist, err)
	}
	owner := info.Sys().(*syscall.Stat_t)
	return unless(os.ErrNotExist, os.Chown(path, int(owner.Uid), int(owner.Gid)))
}
