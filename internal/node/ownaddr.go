package node

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A name may take half a minute until it is known, or is no longer that of another address:
// those of pods do.
const (
	namePatience = time.Minute
	nameRetry    = 500 * time.Millisecond
)

// awaitNames waits until the names that the node is to listen at are this machine's. What is
// wrong with them after that, listening tells.
func (n *Node) awaitNames(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, namePatience)
	defer cancel()
	for _, l := range n.cfg.listens() {
		host, _, err := net.SplitHostPort(l.addr)
		if _, ip := netip.ParseAddr(host); err != nil || ip == nil || host == "" {
			continue
		}
		for told := false; ; told = true {
			var lc net.ListenConfig
			ln, err := lc.Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
			if err == nil {
				_ = ln.Close()
				break
			}
			if !told {
				n.log.Warn("waiting until this name is known and this machine's", "flag", l.flag, "host", host, "err", err)
			}
			if !pause(ctx, nameRetry) {
				return
			}
		}
	}
}

// checkSelf has the log say when nobody answers where others are told that this node is, or
// another one does. Not every network leads back to oneself, so nothing else comes of it.
func (c *core) checkSelf() {
	for begun := time.Now(); ; {
		ctx, cancel := context.WithTimeout(c.ctx, callBackTimeout)
		i, err := introduceTo(ctx, c.self.Addr, c.identity(), wire.Introduction{})
		cancel()
		switch {
		case c.ctx.Err() != nil || err == nil && i.NodeID == string(c.self.ID):
			return
		case err == nil, time.Since(begun) > claimPatience:
			c.n.log.Warn("others are told that this node is at an address where it does not reach itself: see --advertise and --addr",
				"addr", c.self.Addr, "there", i.Name, "err", err)
			return
		}
		if !pause(c.ctx, claimRetry) {
			return
		}
	}
}
