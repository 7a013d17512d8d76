package vfs

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/ringcore/ringcore/internal/system"
)

// IsDiskFull reports whether err may go away when there is room on the disk.
func IsDiskFull(err error) bool {
	return system.IsDiskFull(err)
}

// IsExhausted reports whether err may go away by itself: there is no room on the disk, or
// the system has neither descriptor nor memory for one more open file.
func IsExhausted(err error) bool {
	return IsDiskFull(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// IsRetryable reports whether err, of a transaction on a bbolt file or of the opening or
// making of one, means that something was scarce and nothing has been written that
// counts. The failed sync of a transaction has no path: nobody knows what it has lost.
func IsRetryable(err error) bool {
	var path *fs.PathError
	var unmade *NotCreatedError
	return IsExhausted(err) && (errors.As(err, &path) || errors.As(err, &unmade))
}

// NotCreatedError says that a file was not made, and is not there.
type NotCreatedError struct{ Err error }

func (e *NotCreatedError) Error() string { return e.Err.Error() }

func (e *NotCreatedError) Unwrap() error { return e.Err }
