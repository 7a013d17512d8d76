//go:build !linux && !darwin && !freebsd

package vfs

import (
	"errors"
	"os"
)

// Space is not supported on this platform, so the free space thresholds have no effect.
func (OS) Space(string) (free, total int64, err error) { return 0, 0, errors.ErrUnsupported }

// Allocated returns the size of a file.
func Allocated(info os.FileInfo) int64 { return info.Size() }
