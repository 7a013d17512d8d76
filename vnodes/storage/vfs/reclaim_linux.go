package vfs

import (
	"os"
	"syscall"
)

const canReclaim = true

// orphanSize is the size of f, or 0 if it still has a name, such as a hard link in somebody's copy.
func orphanSize(f *os.File) int64 {
	var st syscall.Stat_t
	if syscall.Fstat(int(f.Fd()), &st) != nil || st.Nlink != 0 {
		return 0
	}
	return st.Size
}
