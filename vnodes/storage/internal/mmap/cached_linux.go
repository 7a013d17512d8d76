package mmap

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Uncached returns the share of a result of File that is not in the page cache, from 0 to 1. It reads nothing.
func Uncached(b []byte) float64 {
	if len(b) == 0 {
		return 0
	}
	pages := make([]byte, (len(b)-1)/os.Getpagesize()+1)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		return 0
	}
	missing := 0
	for _, state := range pages {
		if state&1 == 0 {
			missing++
		}
	}
	return float64(missing) / float64(len(pages))
}
