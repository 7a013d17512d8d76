//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package mmap

import "os"

// Alloc allocates n bytes on the heap.
func Alloc(n int) []byte { return make([]byte, n) }

// Free leaves the memory to the garbage collector.
func Free([]byte) {}

// Release does nothing.
func Release([]byte) {}

// Live is false: File must be called again after each update.
const Live = false

// File is a copy of the first n bytes of f.
func File(f *os.File, n int64) ([]byte, error) {
	b := make([]byte, n)
	_, err := f.ReadAt(b, 0)
	return b, err
}
