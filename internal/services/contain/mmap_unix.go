//go:build unix

package contain

import (
	"os"

	"golang.org/x/sys/unix"
)

// mapFile maps the first size bytes of f for writing. The mapping outlasts f.
func mapFile(f *os.File, size int) ([]byte, error) {
	return unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

func unmapFile(b []byte) error { return unix.Munmap(b) }
