package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
)

// listen is net.Listen with an error that says what to do.
func (n *Node) listen(ctx context.Context, addr string) (net.Listener, error) {
	ln, err := n.env.Network.Listen(ctx, addr)
	switch {
	case system.IsAddrInUse(err):
		return nil, fmt.Errorf("address %s: another node or program listens there; stop it or choose another port (%w)", addr, syscall.EADDRINUSE)
	case errors.Is(err, os.ErrPermission):
		return nil, fmt.Errorf("address %s: ports below 1024 need privileges (%w)", addr, os.ErrPermission)
	case err != nil:
		return nil, fmt.Errorf("listen on %s: %w", addr, err)
	}
	return ln, nil
}

// accept passes connections to the current core. It runs until the listener closes, so that a
// stopping node stays reachable while it finishes its requests.
func (n *Node) accept() {
	for {
		conn, err := n.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			n.log.Warn("connection not accepted", "err", err)
			system.Sleep(context.Background(), 50*time.Millisecond) // probably out of file descriptors
			continue
		}
		if c := n.core.Load(); c != nil {
			c.server.ServeConn(conn)
			continue
		}
		if !n.tryPark(conn) {
			_ = conn.Close()
		}
	}
}

// park holds a connection while the node switches clusters, so that the caller does not consider
// the node down.
func (n *Node) park(conn net.Conn) {
	ctx, cancel := context.WithTimeout(n.ctx, 5*time.Second)
	defer cancel()
	if n.preJoin != nil && !n.hasCluster() && n.isNonMemberConn(ctx, conn) {
		n.preJoin.ServeConn(conn)
		return
	}
	for {
		changed := n.nextChange()
		if c := n.core.Load(); c != nil {
			c.server.ServeConn(conn)
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			_ = conn.Close() // still no cluster
			return
		}
	}
}

// isNonMemberConn reports whether conn is of the kind that needs no cluster membership.
func (n *Node) isNonMemberConn(ctx context.Context, conn net.Conn) bool {
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	kind, err := socket.Peek(conn)
	return err == nil && kind == wire.ConnStrange
}
