//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package storage

import "os"

// mapMemory allocates n bytes on the heap.
func mapMemory(n int) []byte { return make([]byte, n) }

func unmapMemory([]byte) {}
func emptyMemory([]byte) {}

// mappingIsLive is false: mapFile must be called again after each update.
const mappingIsLive = false

// mapFile is a copy of the first n bytes of f.
func mapFile(f *os.File, n int64) ([]byte, error) {
	b := make([]byte, n)
	_, err := f.ReadAt(b, 0)
	return b, err
}
