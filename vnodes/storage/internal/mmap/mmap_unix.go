//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package mmap

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Alloc allocates n bytes outside the heap. Like make, it panics if memory is exhausted.
func Alloc(n int) []byte {
	b, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		panic(fmt.Sprintf("map %d bytes of memory: %v", n, err))
	}
	return b
}

// Free unmaps the result of Alloc or File.
func Free(b []byte) { _ = unix.Munmap(b) } // fails only if b is not mapped

// Release releases the pages of b, which stays usable.
func Release(b []byte) { _ = unix.Madvise(b, unix.MADV_DONTNEED) } // only advice

// Live reports that the result of File shows later writes to the file.
const Live = true

// File maps the first n bytes of f for reading.
func File(f *os.File, n int64) ([]byte, error) {
	b, err := unix.Mmap(int(f.Fd()), 0, int(n), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", f.Name(), err)
	}
	return b, nil
}
