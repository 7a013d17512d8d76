package vfs

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

func adviseRandom(fd uintptr) { _ = unix.Fadvise(int(fd), 0, 0, unix.FADV_RANDOM) } // only advice

// readCached fills b from the page cache. The call does not block, so it bypasses Go's scheduler.
func readCached(fd uintptr, b []byte, at int64) error {
	v := unix.Iovec{Base: &b[0]}
	v.SetLen(len(b))
	// A 64-bit kernel ignores the upper half of the offset, and takes it all from the lower.
	n, _, errno := unix.RawSyscall6(unix.SYS_PREADV2, fd, uintptr(unsafe.Pointer(&v)), 1, uintptr(at), uintptr(at>>32), unix.RWF_NOWAIT)
	switch {
	case errno == 0 && int(n) == len(b):
		return nil
	case errno == 0, errno == unix.EAGAIN, errno == unix.EINTR:
		return ErrWouldBlock
	}
	return errno
}

// ReleaseMapped takes n bytes of a read-only file mapping out of the process's resident set. They
// stay readable, and in the page cache.
func ReleaseMapped(address uintptr, n int64) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, address, uintptr(n), unix.MADV_DONTNEED) // only advice
}
