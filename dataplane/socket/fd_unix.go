//go:build unix

package socket

import (
	"errors"
	"io"
	"math"
	"net"
	"os"
	"syscall"
)

// acceptNow accepts a pending connection without blocking.
func acceptNow(ln net.Listener) (net.Conn, error) {
	l, ok := ln.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	raw, err := l.SyscallConn()
	if err != nil {
		return nil, err
	}
	fd := -1
	if failed := raw.Control(func(listener uintptr) {
		syscall.ForkLock.RLock() // no program that is started now inherits it
		defer syscall.ForkLock.RUnlock()
		if fd, _, err = syscall.Accept(int(listener)); err == nil {
			syscall.CloseOnExec(fd)
		}
	}); failed != nil || err != nil {
		return nil, errors.Join(failed, err)
	}
	f := os.NewFile(uintptr(fd), "connection")
	defer f.Close() //nolint:errcheck // FileConn has a copy
	return net.FileConn(f)
}

// Peek waits for the first byte that the other side sends, and leaves it to be read. It returns
// 0 if c is not a socket. The read deadline of c applies.
func Peek(c net.Conn) (byte, error) {
	if p, ok := c.(peeker); ok {
		return p.Peek()
	}
	s, ok := c.(syscall.Conn)
	if !ok {
		return 0, nil
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return 0, err
	}
	var first [1]byte
	var n int
	var errno error
	err = raw.Read(func(fd uintptr) bool {
		n, _, errno = syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
		return errno != syscall.EAGAIN && errno != syscall.EINTR
	})
	switch {
	case err != nil:
		return 0, err
	case errno != nil:
		return 0, os.NewSyscallError("recvfrom", errno)
	case n == 0:
		return 0, io.EOF
	}
	return first[0], nil
}

// Files is how many files and connections this process may have open. Go raises the soft limit
// to the hard one when a process starts.
func Files() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil || uint64(l.Cur) > math.MaxInt32 { //nolint:unconvert // signed on some systems
		return math.MaxInt32
	}
	return int(l.Cur)
}
