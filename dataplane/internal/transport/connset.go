package transport

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/metadata/ring"
)

// connSet tracks open connections, to close them at shutdown.
type connSet struct {
	mu     sync.Mutex // held to add, remove or list
	conns  map[*tracked]struct{}
	closed bool
}

// tracked is a connection that leaves its set when it is closed.
type tracked struct {
	net.Conn
	set    *connSet
	slot   atomic.Pointer[socket.Slot] // nil if this node has dialled
	node   atomic.Pointer[ring.NodeID] // the node that the caller claims to be; set only with a Trust
	caller atomic.Pointer[conn]        // set if a client or a peer sends requests on it
	once   sync.Once
	err    error
}

// add takes c into the set; false if the set is closed, c is then the
// caller's to close.
func (s *connSet) add(c net.Conn) (*tracked, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, false
	}
	if s.conns == nil {
		s.conns = make(map[*tracked]struct{})
	}
	t := &tracked{Conn: socket.Direct(c), set: s}
	s.conns[t] = struct{}{}
	return t, true
}

// close closes all connections of the set and lets none in any more.
func (s *connSet) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, t := range s.list() {
		_ = t.Close()
	}
}

func (s *connSet) list() []*tracked {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// NetConn is the connection that t wraps.
func (t *tracked) NetConn() net.Conn { return t.Conn }

// abort makes all reads and writes fail. Close must follow.
func (t *tracked) abort() { socket.Abort(t.Conn) }

// Close closes the connection, once.
func (t *tracked) Close() error {
	t.once.Do(func() {
		t.set.mu.Lock()
		delete(t.set.conns, t)
		t.set.mu.Unlock()
		t.err = t.Conn.Close()
		t.slot.Load().Release()
	})
	return t.err
}
