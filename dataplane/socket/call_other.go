//go:build !windows && (!linux || race)

package socket

import "syscall"

// readNow and writeNow use the ordinary system call wrappers. Raw calls are available only on
// Linux, and the race detector sees socket I/O as synchronization only through the wrappers.
func readNow(fd uintptr, b []byte) (int, syscall.Errno) { return outcome(syscall.Read(int(fd), b)) }

func writeNow(fd uintptr, pieces [][]byte) (n int, errno syscall.Errno) {
	for _, p := range pieces {
		m, errno := outcome(syscall.Write(int(fd), p))
		n += m
		if errno != 0 || m < len(p) {
			return n, errno
		}
	}
	return n, 0
}

// yield does nothing in this build.
func yield() {}

func outcome(n int, err error) (int, syscall.Errno) {
	switch errno := err.(type) { //nolint:errorlint // a bare errno
	case nil:
		return n, 0
	case syscall.Errno:
		return 0, errno
	default:
		return 0, syscall.EIO
	}
}
