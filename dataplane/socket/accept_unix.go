//go:build unix

package socket

import (
	"errors"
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
