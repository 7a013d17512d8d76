package node

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
)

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

// checkSelf warns if this node does not answer at its own advertised address. It only warns,
// because not every network routes that address back to the node.
func (c *core) checkSelf() {
	for begun := time.Now(); ; {
		ctx, cancel := context.WithTimeout(c.ctx, callBackTimeout)
		i, err := introduceTo(ctx, c.self.Addr, c.identity(), wire.Introduction{})
		cancel()
		switch {
		case c.ctx.Err() != nil || err == nil && i.NodeID == string(c.self.ID):
			return
		case err == nil, time.Since(begun) > verifyTimeout:
			c.n.log.Warn("others are told that this node is at an address where it does not reach itself: see --advertise and --addr",
				"addr", c.self.Addr, "there", i.Name, "err", err)
			return
		}
		if !system.Sleep(c.ctx, verifyRetry) {
			return
		}
	}
}
