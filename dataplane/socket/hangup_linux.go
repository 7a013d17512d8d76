package socket

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// HungUp reports whether the other side has closed c, or its sending half. It neither reads
// nor blocks, so it also works with unread input and under TLS.
func HungUp(c net.Conn) bool {
	s, ok := innermost(c).(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return true
	}
	ready := 0
	err = raw.Control(func(fd uintptr) {
		ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // -1 if interrupted
	})
	return err != nil || ready > 0
}
