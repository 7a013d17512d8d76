//go:build !unix

package socket

import "net"

// Peek tells nothing of a plain connection here: it returns 0 at once.
func Peek(c net.Conn) (byte, error) {
	if a, ok := c.(*acceptedConn); ok {
		return a.peek()
	}
	return 0, nil
}
