package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Stream opens a connection of its own to node for a bulk conversation. ctx
// bounds the opening only. The caller closes the stream; Close does too.
func (p *Peers) Stream(ctx context.Context, node ring.NodeID) (*Stream, error) {
	if why := p.cfg.Refuse(node, 0); why != "" {
		return nil, wire.Errorf(wire.Unavailable, "%s", why)
	}
	c, err := p.Dial(ctx, node, wire.ConnStream)
	if err != nil {
		return nil, err
	}
	return newStream(c, node, p.check, wire.MaxBody), nil
}

// Dial opens a bare connection to node, after the hello, for the purpose conn:
// wire.ConnRaft. ctx bounds the opening only. The caller closes it; Close does too.
func (p *Peers) Dial(ctx context.Context, node ring.NodeID, conn byte) (net.Conn, error) {
	c, theirs, err := p.dial(ctx, node, conn, func() {})
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("reach node %s: %w", node, errors.Join(context.Cause(ctx), err))
	}
	if err != nil {
		p.broke(node, err)
		return nil, wire.Errorf(wire.Unavailable, "node %s cannot be reached: %v", node, err)
	}
	t, ok := p.conns.add(c)
	if !ok {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	if conn == wire.ConnRaft {
		return raftConn(t, &theirs), nil
	}
	return t, nil
}

// dial connects to node for the purpose conn, within the dial timeout, and returns its hello. It
// calls accepted when the remote kernel has accepted the connection, before
// the node has answered.
func (p *Peers) dial(ctx context.Context, node ring.NodeID, conn byte, accepted func()) (net.Conn, wire.Hello, error) {
	addr, ok := p.cfg.Resolve(node)
	if !ok {
		return nil, wire.Hello{}, fmt.Errorf("no address is known for node %s", node)
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.DialTimeout)
	defer cancel()
	say := p.cfg.Identity.hello(node)
	say.Sent = wire.SentAt(p.now())
	connect := func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := p.cfg.Connect(ctx, addr)
		if err == nil {
			accepted()
		}
		return c, err
	}
	c, theirs, err := p.cfg.Identity.Trust.dialHello(ctx, connect, addr, conn, say)
	if err != nil {
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.WrongCluster && e.Epoch > 0 {
			p.cfg.SawEpoch(node, e.Epoch) // of another generation, perhaps a later one
		}
		return nil, theirs, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return c, theirs, nil
}

// A node is absent while its host refuses our dials (no process), or accepts them without an answer (a hung process).
// In both cases its return is noticed at once, because a starting process introduces itself before it serves, and a
// resumed one answers the pending dial.

// Absent returns how long a down node's host has been refusing dials or accepting them without an answer;
// 0 if it has not. It is safe for concurrent use and does not block.
func (p *Peers) Absent(node ring.NodeID) time.Duration {
	x := p.peer(node)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.link != nil || x.absent == 0 {
		return 0
	}
	return max(p.now()-x.absent, 1)
}

// dial connects, and records whether the node is absent. A dial that does not reach the host proves
// nothing; any reply from the node proves it present.
func (p *peer) dial() (net.Conn, wire.Hello, error) {
	accepted := 0
	c, theirs, err := p.own.dial(p.own.ctx, p.node, wire.ConnPeer, func() {
		accepted = 1
		p.mu.Lock()
		defer p.mu.Unlock()
		p.accepted++
		p.noteAbsent()
	})
	_, answered := errors.AsType[*wire.Error](err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepted -= accepted
	switch {
	case system.IsRefused(err):
		p.noteAbsent()
	case err == nil, answered, accepted == 0:
		p.absent = 0
	}
	return c, theirs, err
}

// noteAbsent records that a dial was refused, or accepted but not answered yet. mu is held.
func (p *peer) noteAbsent() {
	if p.absent == 0 {
		p.absent = max(p.own.now(), 1)
	}
}
