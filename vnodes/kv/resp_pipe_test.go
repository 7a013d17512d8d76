package kv

import (
	"bufio"
	"net"
	"sync"
	"testing"
)

// pipePeer is dialPeer for a synctest bubble, in which a socket would stop the time.
func pipePeer(t *testing.T, f *fakeCluster) respPeer {
	near, far := net.Pipe()
	ln := &oneConnListener{conn: make(chan net.Conn, 1)}
	ln.conn <- far
	serveRESPOn(t, f, ln)
	t.Cleanup(func() { _ = near.Close() })
	return respPeer{t, near, bufio.NewReader(near)}
}

type oneConnListener struct {
	conn    chan net.Conn
	closing sync.Once
}

func (l *oneConnListener) Accept() (net.Conn, error) {
	c, open := <-l.conn
	if !open {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (l *oneConnListener) Close() error {
	l.closing.Do(func() { close(l.conn) })
	return nil
}

func (l *oneConnListener) Addr() net.Addr { return new(net.TCPAddr) }
