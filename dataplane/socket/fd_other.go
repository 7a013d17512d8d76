//go:build !unix

package socket

import (
	"math"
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

// Peek returns 0 at once for a plain connection on this system.
func Peek(c net.Conn) (byte, error) {
	if p, ok := c.(peeker); ok {
		return p.Peek()
	}
	return 0, nil
}

// Files is how many files and connections this process may have open: there is no limit to speak of.
func Files() int { return math.MaxInt32 }
