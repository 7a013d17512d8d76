//go:build !linux

package system

import (
	"errors"
	"os"
)

// LockDir is not supported here. A directory has only one kind of lock, which is left to the operator's flock or lockf.
func LockDir(*os.File) error { return errors.ErrUnsupported }

// UnlockDir does nothing here.
func UnlockDir(*os.File) error { return nil }
