package system

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
)

// RecoverErrno returns err with the system's error in its chain, as an [fs.PathError], if that is
// only in its text. bbolt formats the errors of growing and mapping a file with %s, which would hide
// a full disk. Other errors are returned as they are.
func RecoverErrno(err error) error {
	if _, wrapped := errors.AsType[syscall.Errno](err); err == nil || wrapped {
		return err
	}
	text := err.Error()
	for errno := syscall.Errno(1); errno <= lastErrno; errno++ {
		if strings.HasSuffix(text, ": "+errno.Error()) {
			return &textError{text, &fs.PathError{Op: "grow", Err: errno}}
		}
	}
	return err
}

// lastErrno covers the errors of files, up to ERROR_DISK_QUOTA_EXCEEDED of Windows.
const lastErrno = 1295

// textError has a cause that its text names already.
type textError struct {
	text  string
	cause error
}

func (e *textError) Error() string { return e.text }

func (e *textError) Unwrap() error { return e.cause }
