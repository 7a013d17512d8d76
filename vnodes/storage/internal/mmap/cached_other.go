//go:build !linux

package mmap

// Uncached takes all of a file to be in the page cache on this system.
func Uncached([]byte) float64 { return 0 }
