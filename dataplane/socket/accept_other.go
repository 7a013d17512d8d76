//go:build !unix

package socket

import (
	"net"
	"time"
)

// acceptNow accepts a pending connection, waiting a millisecond at most.
func acceptNow(ln net.Listener) (net.Conn, error) {
	if l, ok := ln.(interface{ SetDeadline(time.Time) error }); ok {
		if err := l.SetDeadline(time.Now().Add(time.Millisecond)); err != nil {
			return nil, err
		}
		return ln.Accept()
	}
	return nil, net.ErrClosed
}
