//go:build linux || darwin || freebsd

package vfs

import (
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"
)

// Space implements FS.
func (OS) Space(dir string) (free, total int64, err error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, 0, err
	}
	block := blockSize(&st)
	blocks := uint64(st.Blocks) //nolint:unconvert // its type differs between systems
	// FUSE file systems of no fixed size report such numbers.
	if block == 0 || blocks == 0 || blocks > math.MaxInt64/block {
		return 0, 0, fmt.Errorf("the file system of %s reports no size: %w", dir, errors.ErrUnsupported)
	}
	available := min(uint64(max(int64(st.Bavail), 0)), blocks) //nolint:unconvert // on FreeBSD it is negative once root's reserve is in use
	return int64(available * block), int64(blocks * block), nil
}

// Allocated returns the disk usage of a file, excluding holes.
func Allocated(info os.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(st.Blocks) * 512 //nolint:unconvert // its type differs between systems
	}
	return info.Size()
}
