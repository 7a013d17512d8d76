package socket

import "net"

// Conn is unused on Windows, which has no such non-blocking calls.
type Conn struct{ net.Conn }

// Direct returns c.
func Direct(c net.Conn) net.Conn { return c }

// TryWrite writes nothing.
func (*Conn) TryWrite([][]byte) int { return 0 }
