//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package storage

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// mapMemory allocates n bytes outside the heap. Like make, it panics if memory is exhausted.
func mapMemory(n int) []byte {
	b, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		panic(fmt.Sprintf("no memory for tables: %d bytes: %v", n, err))
	}
	return b
}

func unmapMemory(b []byte) { _ = unix.Munmap(b) } // fails only if b is not mapped

// emptyMemory releases the pages of b, which stays usable.
func emptyMemory(b []byte) { _ = unix.Madvise(b, unix.MADV_DONTNEED) } // only advice

// mappingIsLive reports that the result of mapFile shows later writes to the file.
const mappingIsLive = true

// mapFile maps the first n bytes of f for reading.
func mapFile(f *os.File, n int64) ([]byte, error) {
	b, err := unix.Mmap(int(f.Fd()), 0, int(n), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", f.Name(), err)
	}
	return b, nil
}
