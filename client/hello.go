package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/outbox"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// maxHello is the longest hello that is accepted, in bytes.
const maxHello = 4 << 10

// dial connects to addr and greets, within the dial timeout. expect is the node
// that must answer, "" for any. cluster may be empty.
func (c *Client) dial(ctx context.Context, addr, cluster string, expect ring.NodeID) (net.Conn, wire.Hello, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	say := wire.Hello{
		ClusterID: cluster, Expect: string(expect), Versions: [2]int{wire.Version, wire.Version},
		Sent: wire.SentAt(time.Since(c.born)), Caps: []string{wire.CapBatch, outbox.CapReceipts},
	}
	began := time.Now()
	connecting, stop := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer stop()
	nc, err := c.cfg.Dial(connecting, addr)
	if err != nil {
		return nil, wire.Hello{}, fmt.Errorf("connect to %s: %w", addr, err)
	}
	connect := time.Since(began)
	c.noteConnect(expect, connect) // if the caller gives up now, the next one waits longer
	ctx, stop = context.WithDeadline(ctx, began.Add(roundtrip.Handshake(c.cfg.DialTimeout, connect)))
	defer stop()
	nc, err = c.cfg.secure(ctx, nc, addr)
	if err != nil {
		return nil, wire.Hello{}, fmt.Errorf("connect to %s: %w", addr, err)
	}
	if socket.TLSState(nc) != nil {
		say.Token = c.cfg.Token
	}
	hello, err := greet(ctx, nc, say)
	if socket.IsAlert(err) {
		err = wire.Errorf(wire.Unauthenticated, "the node refuses the client certificate: %v", err)
	}
	if c.cfg.TLS != nil && errors.Is(err, ErrUnauthenticated) {
		c.cfg.TLS.ClientSessionCache.Put(addr, nil) // a resumed session would keep the refused certificate
	}
	if err != nil {
		return nil, hello, fmt.Errorf("greet %s: %w", addr, errors.Join(err, nc.Close()))
	}
	c.noteConnect(ring.NodeID(hello.NodeID), connect)
	return nc, hello, nil
}

// exchange sends one request over nc, a connection to node, and closes that. It passes the chunks of the answer to
// chunk, and returns the result of the reply. ctx must have a deadline.
func (c *Client) exchange(ctx context.Context, nc net.Conn, node string, h wire.Header, body []byte, chunk func([]byte) error) ([]byte, error) {
	defer nc.Close()
	interrupt := func() { _ = nc.SetDeadline(time.Unix(1, 0)) }
	defer context.AfterFunc(ctx, interrupt)()
	defer context.AfterFunc(c.ctx, interrupt)()
	limit, _ := ctx.Deadline()
	h.Kind = wire.KindRequest
	h.ID = 1
	h.SetTimeout(time.Until(limit))
	if _, err := nc.Write(wire.AppendFrame(nil, &h, body)); err != nil {
		return nil, fmt.Errorf("write to %s: %w", node, err)
	}
	for frames := wire.NewReader(nc, wire.MaxBody); ; {
		f, err := frames.Read()
		if err != nil {
			return nil, fmt.Errorf("read from %s: %w", node, err)
		}
		c.noteEpoch(f.Epoch)
		if f.ID == outbox.ReceiptID {
			continue
		}
		if f.Kind == wire.KindReply {
			return (&answer{code: f.Code, epoch: f.Epoch, body: f.Body}).result()
		}
		if f.Kind != wire.KindChunk || chunk == nil {
			return nil, fmt.Errorf("read from %s: unexpected frame of kind %d", node, f.Kind)
		}
		if err := chunk(f.Body); err != nil {
			return nil, err
		}
	}
}

// greet says hello and returns the node's. A refusal is a *wire.Error.
func greet(ctx context.Context, nc net.Conn, say wire.Hello) (hello wire.Hello, err error) {
	stop := context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) }) // wakes a blocked read
	defer func() {
		if !stop() && err == nil {
			err = ctx.Err()
		}
	}()
	body, err := wire.EncodeHello(&say)
	if err != nil {
		return hello, err
	}
	h := wire.Header{Kind: wire.KindHello, Cluster: check(say.ClusterID)}
	if _, err := nc.Write(wire.AppendFrame([]byte{wire.ConnClient}, &h, body)); err != nil {
		return hello, err
	}
	if hello, err = wire.ReadHello(nc, maxHello); err != nil {
		return hello, err
	}
	switch {
	case say.ClusterID != "" && hello.ClusterID != say.ClusterID:
		return hello, wire.Errorf(wire.WrongCluster, "the node belongs to cluster %s, not %s", hello.ClusterID, say.ClusterID)
	case say.Expect != "" && hello.NodeID != say.Expect:
		return hello, wire.Errorf(wire.WrongNode, "this is node %s, not %s", hello.NodeID, say.Expect)
	}
	return hello, nil
}

// check is a header's form of a cluster id; 0 if that is not known.
func check(cluster string) uint32 {
	if cluster == "" {
		return 0
	}
	return wire.ClusterCheck(cluster)
}
