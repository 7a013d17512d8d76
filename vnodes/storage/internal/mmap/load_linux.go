package mmap

import "golang.org/x/sys/unix"

// Load waits until b, a part of a result of File that begins at a page, can be used without a read of the disk. It does
// nothing before Linux 5.14.
func Load(b []byte) { _ = unix.Madvise(b, unix.MADV_POPULATE_READ) } // the use of b meets any error again

// LoadOnly is Load without the kernel's readahead.
func LoadOnly(b []byte) {
	_ = unix.Madvise(b, unix.MADV_WILLNEED) // only advice; a fault reads nothing around a page that is on its way
	Load(b)
}
