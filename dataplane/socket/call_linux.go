//go:build !race

package socket

import (
	"syscall"
	"unsafe"
)

// readNow and writeNow make raw system calls on a non-blocking socket, bypassing the Go scheduler.
func readNow(fd uintptr, b []byte) (int, syscall.Errno) {
	return callNow(syscall.SYS_READ, fd, unsafe.Pointer(unsafe.SliceData(b)), len(b))
}

// writeNow writes at most maxPieces pieces.
func writeNow(fd uintptr, pieces [][]byte) (int, syscall.Errno) {
	if len(pieces) == 1 {
		return callNow(syscall.SYS_WRITE, fd, unsafe.Pointer(unsafe.SliceData(pieces[0])), len(pieces[0]))
	}
	var list [maxPieces]syscall.Iovec
	for i, p := range pieces {
		list[i].Base = unsafe.SliceData(p)
		list[i].SetLen(len(p))
	}
	return callNow(syscall.SYS_WRITEV, fd, unsafe.Pointer(&list), len(pieces))
}

func callNow(what, fd uintptr, p unsafe.Pointer, n int) (int, syscall.Errno) {
	done, _, errno := syscall.RawSyscall(what, fd, uintptr(p), uintptr(n))
	if errno != 0 {
		return 0, errno
	}
	return int(done), 0
}

// yield gives the CPU to a waiting thread of any process. Otherwise a thread that copies
// megabytes runs for milliseconds, and delays one that was woken for a short request.
func yield() { _, _, _ = syscall.RawSyscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) }
