package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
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

// listenNodeAddr listens at cfg.Addr. If another member still holds it as a former address, an
// introduction makes that member release it.
func (n *Node) listenNodeAddr(ctx context.Context) (net.Listener, error) {
	ln, err := n.listen(ctx, n.cfg.Addr)
	if !errors.Is(err, syscall.EADDRINUSE) || n.id.ClusterID == "" {
		return ln, err
	}
	ask, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	me := wire.Introduction{ClusterID: n.id.ClusterID, NodeID: string(n.nodeID), Name: n.cfg.Name, Addr: n.cfg.Addr}
	if _, gone := introduceTo(ask, n.cfg.Addr, n.stranger(), me); gone != nil {
		return nil, err
	}
	return n.listen(ctx, n.cfg.Addr)
}

// tryPark parks conn if there is room, and reports whether it did.
func (n *Node) tryPark(conn net.Conn) bool {
	slot := n.parked.Wait(n.ctx.Done(), socket.HandshakeGrace, func() { socket.Abort(conn) })
	return slot != nil && n.tasks.Go(func() {
		defer slot.Release()
		n.park(conn)
	})
}

// A new or changed DNS name, such as a pod's, may take half a minute to propagate.
const (
	nameTimeout = time.Minute
	nameRetry   = 500 * time.Millisecond
)

// awaitNames waits until the listen host names resolve to this machine. After a timeout, the listen
// call reports the error.
func (n *Node) awaitNames(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	for _, l := range n.cfg.listenAddrs() {
		host, _, err := net.SplitHostPort(l.addr)
		if _, ip := netip.ParseAddr(host); err != nil || ip == nil || host == "" {
			continue
		}
		for told := false; ; told = true {
			ln, err := n.env.Network.Listen(ctx, net.JoinHostPort(host, "0"))
			if err == nil {
				_ = ln.Close()
				break
			}
			if !told {
				n.log.Warn("waiting until this name is known and this machine's", "flag", l.flag, "host", host, "err", err)
			}
			if !system.Sleep(ctx, nameRetry) {
				return
			}
		}
	}
}
