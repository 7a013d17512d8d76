package socket

import (
	"iter"
	"net"
	"time"
)

// HalfCloser is a connection whose end can be sent together with its last bytes.
type HalfCloser interface {
	Hold(on bool)
	CloseWrite() error
}

// CloseWrite ends what is written: the other side reads the end behind it.
func (k *Conn) CloseWrite() error {
	if c, ok := k.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return k.Close()
}

// Last are the connections that the system has taken for ln and nobody has accepted yet: whoever
// is behind them may have asked something, and would find them broken. In the end it closes ln.
func Last(ln net.Listener) iter.Seq[net.Conn] {
	return func(yield func(net.Conn) bool) {
		defer ln.Close()                                                             //nolint:errcheck // nobody comes any more in any case
		for end := time.Now().Add(100 * time.Millisecond); time.Now().Before(end); { // others may come without end
			c, err := acceptWaiting(ln)
			if err != nil || !yield(c) {
				return
			}
		}
	}
}

func acceptWaiting(ln net.Listener) (net.Conn, error) {
	if l, ok := ln.(*TLSListener); ok {
		return l.wrap(acceptNow(l.Listener))
	}
	return acceptNow(ln)
}

// Wake ends an Accept of ln that waits, with an error. Last, or Close, must follow.
func Wake(ln net.Listener) {
	if l, ok := ln.(*TLSListener); ok {
		ln = l.Listener
	}
	if l, ok := ln.(interface{ SetDeadline(time.Time) error }); !ok || l.SetDeadline(time.Now()) != nil {
		_ = ln.Close()
	}
}
