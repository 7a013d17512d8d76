package httpguard

import (
	"bufio"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

var errNoFiles = wire.Errorf(wire.Overload, "hijacked connections take half of this node's open files: raise its limit, or ask another node")

// Hijack implements http.Hijacker. The connection then has no deadline and is never evicted, since its protocol is not known.
func (w response) Hijack() (c net.Conn, buffers *bufio.ReadWriter, err error) {
	if w.conn != nil && w.r.ProtoMajor == 1 {
		counted := w.conn.listener.hijacked.add(w.conn.Conn)
		if !counted {
			w.port.guard.Reached(Connections, "peer", w.r.RemoteAddr, "err", errNoFiles)
			return nil, nil, errNoFiles
		}
	}
	if w.bodyLeft() { // net/http waits for it before it sends 101 Switching Protocols
		w.setReadDeadline(time.Now().Add(bodyPatience))
	}
	_, err = w.await(&w.out, func() (_ int, err error) {
		c, buffers, err = w.rc.Hijack()
		return 0, err
	})
	if err != nil {
		return nil, nil, err
	}
	w.hijacked.Store(true)
	w.detach()
	w.conn.leave()
	if own, ok := c.(*conn); ok {
		c = own.Conn // handlers assert *net.TCPConn
	}
	return c, buffers, nil
}

// openSockets bounds connections that are closed without notice, by asking each whether it is still open.
type openSockets struct {
	limit int

	mu       sync.Mutex // guards the rest
	sockets  []syscall.Conn
	lastOpen int // how many were open when they were last asked
}

// add counts c, and reports whether there is room for it.
func (o *openSockets) add(c net.Conn) bool {
	socket, takesFile := c.(syscall.Conn)
	if !takesFile {
		return true
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.sockets) >= min(2*o.lastOpen, o.limit) {
		o.sockets = slices.DeleteFunc(o.sockets, isClosed)
		o.lastOpen = len(o.sockets)
	}
	if len(o.sockets) >= o.limit {
		return false
	}
	o.sockets = append(o.sockets, socket)
	return true
}

func isClosed(socket syscall.Conn) bool {
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}
