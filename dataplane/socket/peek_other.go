//go:build !unix

package socket

import "net"

// Peek returns 0 at once for a plain connection on this system.
func Peek(c net.Conn) (byte, error) {
	if a, ok := c.(*acceptedConn); ok {
		return a.peek()
	}
	return 0, nil
}
