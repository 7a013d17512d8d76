package vfs

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/ringcore/ringcore/internal/system"
)

// IsDiskFull reports whether err means a lack of disk space.
func IsDiskFull(err error) bool { return system.IsDiskFull(err) }

// IsExhausted reports whether err means a lack of disk space, descriptors or memory.
func IsExhausted(err error) bool {
	return IsDiskFull(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// IsRetryable reports whether opening, creating or updating a bbolt file failed for lack of
// resources and changed nothing. A transaction's failed sync is not retryable, as it may have
// lost data; bbolt returns it without a path.
func IsRetryable(err error) bool {
	var path *fs.PathError
	var unmade *NotCreatedError
	return IsExhausted(err) && (errors.As(err, &path) || errors.As(err, &unmade))
}

// NotCreatedError wraps a failure that left no file behind.
type NotCreatedError struct{ Err error }

func (e *NotCreatedError) Error() string { return e.Err.Error() }

func (e *NotCreatedError) Unwrap() error { return e.Err }
