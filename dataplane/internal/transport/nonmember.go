package transport

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// CallStranger asks the node at addr, of whatever cluster, one request on a
// connection of its own: OpIntroduce, OpJoin. self says who asks; its cluster is
// not told. An answer whose code is not OK comes back as *wire.Error, with the
// frame besides. Without a deadline in ctx it gives up after 10 s.
func CallStranger(ctx context.Context, addr string, self Identity, op wire.Op, body []byte) (wire.Frame, error) {
	ctx, cancel := context.WithTimeout(ctx, nonMemberTimeout)
	defer cancel()
	self.ClusterID = ""
	c, theirs, err := self.Trust.dialHello(ctx, self.dial, addr, wire.ConnStrange, self.hello(""))
	if err != nil {
		return wire.Frame{}, fmt.Errorf("connect to %s: %w", addr, err)
	}
	f, err := ask(ctx, c, op, body)
	if err := errors.Join(err, c.Close()); err != nil {
		return wire.Frame{}, fmt.Errorf("ask %s: %w", addr, err)
	}
	var i wire.Introduction
	if self.Trust != nil && op == wire.OpIntroduce && json.Unmarshal(f.Body, &i) == nil && i.NodeID != theirs.NodeID {
		return wire.Frame{}, fmt.Errorf("the node at %s introduces itself as another than it has proved to be", addr)
	}
	return f, answerError(&f)
}

// ask sends the connection's only request and reads the answer.
func ask(ctx context.Context, c net.Conn, op wire.Op, body []byte) (wire.Frame, error) {
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return wire.Frame{}, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	h := wire.Header{Kind: wire.KindRequest, Op: op, ID: 1}
	if _, err := c.Write(wire.AppendFrame(nil, &h, body)); err != nil {
		return wire.Frame{}, err
	}
	f, err := wire.NewReader(c, wire.MaxBody).Read()
	if err != nil {
		return wire.Frame{}, err
	}
	if f.Kind != wire.KindReply || f.ID != h.ID {
		return wire.Frame{}, fmt.Errorf("frame of kind %d, id %d where an answer was expected", f.Kind, f.ID)
	}
	return f, nil
}

// maxEnrollBody bounds the one request that a node without a certificate may send.
const maxEnrollBody = 8 << 10

// Enroll sends a join token's request for a certificate to the node at addr, which cfg must authenticate. A refusal
// is a *wire.Error.
func (id Identity) Enroll(ctx context.Context, addr string, cfg *tls.Config, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, nonMemberTimeout)
	defer cancel()
	c, err := id.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if c, err = socket.ClientTLS(ctx, c, cfg); err != nil {
		return nil, err
	}
	defer c.Close()
	if _, err := c.Write([]byte{wire.ConnEnroll}); err != nil {
		return nil, err
	}
	f, err := ask(ctx, c, wire.OpJoin, request)
	if err != nil {
		return nil, err
	}
	return f.Body, answerError(&f)
}

// serveEnroll answers Enroll within the time and the limits of a hello. No hello is exchanged:
// the caller is not known yet.
func (s *Server) serveEnroll(c net.Conn) error {
	if s.cfg.Enroll == nil || socket.TLSState(c) == nil {
		return errors.New("join tokens are not taken here")
	}
	f, err := wire.ReadFrame(c, maxEnrollBody)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.HelloTimeout)
	defer cancel()
	h := wire.Header{Kind: wire.KindReply, Op: f.Op, ID: f.ID}
	body, refusal := s.cfg.Enroll(ctx, c.RemoteAddr().String(), f.Body)
	if refusal != nil {
		h.Code, body = refusal.Code, []byte(refusal.Message)
	}
	_, err = c.Write(wire.AppendFrame(nil, &h, body))
	return err
}
