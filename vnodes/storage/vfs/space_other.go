//go:build !linux && !darwin && !freebsd

package vfs

import (
	"errors"
	"os"
)

// Space is not known here: the limits do not work, a disk that is full still does no harm.
func (OS) Space(string) (free, total int64, err error) { return 0, 0, errors.ErrUnsupported }

func Allocated(info os.FileInfo) int64 { return info.Size() }
