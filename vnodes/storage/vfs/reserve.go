package vfs

import (
	"github.com/ringcore/ringcore/internal/system"
)

// Reserve allocates the first size bytes of the file at path, so that writes there succeed on a
// full disk. It does nothing on file systems without fallocate.
func Reserve(path string, size int64) error { return system.Reserve(path, size) }
