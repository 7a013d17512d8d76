package transport

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/metadata/ring"
)

// handshake reads the connection's type and hello, and answers it.
func (s *Server) handshake(c *tracked) (kind byte, hello wire.Hello, err error) {
	if err := c.SetDeadline(time.Now().Add(s.cfg.HelloTimeout)); err != nil {
		return 0, hello, err
	}
	var first [1]byte
	if _, err := io.ReadFull(c, first[:]); err != nil {
		return 0, hello, err
	}
	kind = first[0]
	switch kind {
	case wire.ConnEnroll:
		return kind, hello, nil
	case wire.ConnRaft, wire.ConnPeer, wire.ConnStream, wire.ConnClient, wire.ConnStrange:
	default:
		return kind, hello, errors.New("connection of an unknown kind")
	}
	if hello, err = readHello(c); err != nil {
		return kind, hello, err
	}
	if kind == wire.ConnClient {
		if err := s.authenticate(c, &hello); err != nil {
			return kind, hello, err
		}
	}
	if err := s.cfg.Identity.Trust.admit(c, kind, ring.NodeID(hello.NodeID)); err != nil {
		return kind, hello, err
	}
	refusal := s.cfg.Identity.check(kind, &hello, s.cfg.Member)
	if refusal == nil && !s.serves(kind) {
		refusal = wire.Errorf(wire.NotSupported, "this node does not serve connections of kind %c", kind)
	}
	if refusal == nil {
		refusal = s.limits.admit(c, kind)
	}
	own := &s.cfg.Identity
	if kind != wire.ConnClient && kind != wire.ConnStrange && hello.ClusterID == own.ClusterID && hello.Generation != own.Generation && s.cfg.OtherGeneration != nil {
		s.cfg.OtherGeneration(ring.NodeID(hello.NodeID), hello.Generation)
	}
	if err := s.answerHello(c, refusal); err != nil {
		return kind, hello, err
	}
	return kind, hello, c.SetDeadline(time.Time{})
}

// answerHello says who this node is, or why it refuses; the refusal is returned.
func (s *Server) answerHello(c net.Conn, refusal *wire.Error) error {
	id := s.cfg.Identity
	if refusal != nil {
		h := wire.Header{Kind: wire.KindHello, Code: refusal.Code, Cluster: s.check, Epoch: s.cfg.Epoch()}
		_, err := c.Write(wire.AppendFrame(nil, &h, []byte(refusal.Message)))
		return errors.Join(refusal, err)
	}
	body, err := json.Marshal(id.hello(""))
	if err != nil {
		return fmt.Errorf("encode hello: %w", err)
	}
	_, err = c.Write(appendHello(nil, wire.OK, id.ClusterID, body))
	return err
}

func (s *Server) serves(kind byte) bool {
	switch kind {
	case wire.ConnPeer, wire.ConnClient:
		return s.cfg.Requests != nil
	case wire.ConnStream:
		return s.cfg.Streams != nil
	case wire.ConnStrange:
		return s.cfg.Strangers != nil
	}
	return true
}

// session is the caller of a client connection; nil without security.
func (s *Server) session(c *tracked, hello *wire.Hello) *auth.Session {
	if s.cfg.Auth == nil {
		return nil
	}
	return s.cfg.Auth.Session(auth.Credentials{
		Listener: "node", Remote: c.RemoteAddr().String(), Token: hello.Token, TLS: socket.TLSState(c.Conn),
	})
}

// authenticate refuses a client without valid credentials, with a hello that tells nothing
// about the cluster.
func (s *Server) authenticate(c *tracked, hello *wire.Hello) error {
	refusal := s.session(c, hello).Allow("connect", auth.AnyUser())
	if refusal == nil {
		return nil
	}
	_, _ = c.Write(appendHello(nil, refusal.Code, "", []byte(refusal.Message))) // the connection ends in any case
	return refusal
}

// admission limits each kind of connection on its own, so that neither clients nor
// connections that send nothing can shut out a member.
type admission struct {
	handshakes, clients, joiners, members *socket.Limiter
}

func newAdmission(maxConns int) admission {
	limits := socket.ProcessLimits()
	return admission{
		handshakes: socket.NewLimiter(min(maxConns, limits.Handshakes)),
		clients:    socket.NewLimiter(min(maxConns, limits.Clients)),
		joiners:    socket.NewLimiter(min(maxConns, limits.Joiners)),
		members:    socket.NewLimiter(maxConns),
	}
}

// admit moves c, whose hello is accepted, from the handshakes to the connections of its kind.
func (a *admission) admit(c *tracked, kind byte) *wire.Error {
	limiter, grace := a.members, time.Duration(math.MaxInt64/2) // never evicted
	switch kind {
	case wire.ConnClient:
		limiter, grace = a.clients, socket.UnusedGrace
	case wire.ConnStrange:
		limiter, grace = a.joiners, socket.HandshakeGrace
	}
	slot := limiter.Admit(grace, c.abort)
	if slot == nil {
		return wire.Errorf(wire.Overload, "too many connections, the limit is %d: "+
			"use fewer, ask another node, or raise this node's limits of open files and memory", limiter.Limit())
	}
	c.slot.Swap(slot).Release()
	return nil
}
