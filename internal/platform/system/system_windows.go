package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// OpenFile is [os.OpenFile] for files that are renamed, replaced or removed while open. [os.Root]
// uses a sharing mode that allows this; [os.OpenFile] does not.
func OpenFile(name string, flag int, perm os.FileMode) (*os.File, error) {
	name, err := Target(name) // a Root follows no link out of it
	if err != nil {
		return nil, err
	}
	dir, err := os.OpenRoot(filepath.Dir(name))
	if err != nil {
		return nil, err
	}
	f, err := dir.OpenFile(filepath.Base(name), flag, perm)
	return f, errors.Join(err, dir.Close())
}

// Rename is [os.Rename], and works while either file is open through OpenFile, because [os.Root]
// requests POSIX semantics.
func Rename(from, to string) error {
	parent := filepath.Dir(from)
	name, err := filepath.Rel(parent, to)
	for err == nil && strings.HasPrefix(name, "..") && filepath.Dir(parent) != parent {
		parent = filepath.Dir(parent)
		name, err = filepath.Rel(parent, to)
	}
	if err != nil {
		return err
	}
	old, err := filepath.Rel(parent, from)
	if err != nil {
		return err
	}
	dir, err := os.OpenRoot(parent)
	if err != nil {
		return err
	}
	return errors.Join(dir.Rename(old, name), dir.Close())
}

// syncOpenDir does nothing: Windows cannot flush a read-only directory handle. NTFS journals
// directory changes, but a power failure may lose the last second of them.
func syncOpenDir(*os.File) error { return nil }

// Lock locks f exclusively until Unlock. The error wraps [syscall.EWOULDBLOCK] if the lock is
// held.
func Lock(f *os.File) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, new(windows.Overlapped))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return fmt.Errorf("%w: %w", syscall.EWOULDBLOCK, err)
	}
	return err
}

// Unlock ends a Lock.
func Unlock(f *os.File) error {
	return windows.UnlockFileEx(windows.Handle(f.Fd()), 0, 1, 0, new(windows.Overlapped))
}

// CPUTime is what this process has used since its start.
func CPUTime() time.Duration {
	var created, exited, kernel, user windows.Filetime
	if windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user) != nil {
		return 0
	}
	hundreds := func(t windows.Filetime) time.Duration {
		return time.Duration(t.HighDateTime)<<32 | time.Duration(t.LowDateTime)
	}
	return 100 * (hundreds(kernel) + hundreds(user))
}

// IsDiskFull reports whether err says that there is no room for a write.
func IsDiskFull(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) || errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}

// The errors of this system for a port that is taken, and for one at which nobody listens.
const (
	AddrInUse = windows.WSAEADDRINUSE
	Refused   = windows.WSAECONNREFUSED
)

// IsAddrInUse reports whether err means "address already in use".
func IsAddrInUse(err error) bool { return errors.Is(err, windows.WSAEADDRINUSE) }

// IsRefused reports whether err means "connection refused".
func IsRefused(err error) bool { return errors.Is(err, windows.WSAECONNREFUSED) }

// GiveToOwnerOf does nothing: a new file inherits the rights of its folder.
func GiveToOwnerOf(_, _ string) error { return nil }
