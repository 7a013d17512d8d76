package socket

import (
	"net"
	"syscall"
	"unsafe"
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
	const pollRDHUP = 0x2000
	poll := struct {
		fd              int32
		events, revents int16
	}{events: pollRDHUP}
	err = raw.Control(func(fd uintptr) {
		poll.fd = int32(fd)
		var noWait syscall.Timespec
		_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&poll)), 1, uintptr(unsafe.Pointer(&noWait)), 0, 0, 0)
	})
	return err != nil || poll.revents != 0
}

// Hold sets TCP_CORK, which delays writes until CloseWrite, or for 200 ms. The FIN then arrives
// with the data, so the peer sees it before it sends another request. Hold(false) sends the
// data.
func (k *Conn) Hold(on bool) {
	value := 0
	if on {
		value = 1
	}
	_ = k.raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_CORK, value) // on failure the FIN is sent separately
	})
}
