package admin

import (
	"cmp"
	"net"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/httpguard"
)

// Browsers open six connections to a host, and over HTTP/1.1 each event stream takes one. With TLS they use HTTP/2, which
// has one connection for all. The limits in conns.go are made for one request at a time, so each request of HTTP/2
// gets a limitedConn of its own, which shares its connection's slot.

// allowHTTP2 has srv speak HTTP/2 if ln has TLS.
func allowHTTP2(srv *http.Server, ln net.Listener) {
	if _, secure := ln.(*socket.TLSListener); !secure {
		return
	}
	srv.Protocols = new(http.Protocols)
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetUnencryptedHTTP2(true) // as it seems to srv, since the listener decrypts
	srv.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams:          1000,
		MaxReadFrameSize:              16 << 10,
		MaxReceiveBufferPerConnection: 256 << 10, // outside the budget
		MaxReceiveBufferPerStream:     256 << 10,
		WriteByteTimeout:              httpguard.WriteTimeout,
	}
}

// forRequest returns the limitedConn of one request on c, which speaks HTTP/2.
func (c *limitedConn) forRequest() *limitedConn {
	c.multiplexed.Store(true)
	c.head.release()
	return &limitedConn{Conn: c.Conn, slot: c.currentSlot(), head: head{memory: c.head.memory}, parent: c}
}

func (c *limitedConn) currentSlot() *socket.Slot {
	if slot := c.regained.Load(); slot != nil {
		return slot
	}
	return c.slot
}

// leaveLimit stops counting c among the HTTP connections, since it carries an event stream or a worker's poll.
func (c *limitedConn) leaveLimit() {
	c.yield()
	c.currentSlot().Release()
	cmp.Or(c.parent, c).uncounted.Store(true)
}

// countAgain counts a connection that has outlived its event streams and is idle. Without room it is closed.
func (l *conns) countAgain(c *limitedConn) {
	if !c.uncounted.Load() {
		return
	}
	c.uncounted.Store(false)
	slot := l.limiter.Admit(c)
	if slot == nil {
		_ = c.Close()
		return
	}
	c.regained.Store(slot)
}
