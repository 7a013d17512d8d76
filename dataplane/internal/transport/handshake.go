package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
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
	"github.com/ringcore/ringcore/internal/certs"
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
		return kind, hello, errors.New("the caller does not speak Ringcore's protocol: HTTP and Redis have ports of their own")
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
	limiter := a.members
	grace := time.Duration(math.MaxInt64 / 2) // never evicted
	switch kind {
	case wire.ConnClient:
		limiter = a.clients
		grace = socket.UnusedGrace
	case wire.ConnStrange:
		limiter = a.joiners
		grace = socket.HandshakeGrace
	}
	slot := limiter.Admit(grace, c.abort)
	if slot == nil {
		return wire.Errorf(wire.Overload, "too many connections, the limit is %d: "+
			"use fewer, ask another node, or raise this node's limits of open files and memory", limiter.Limit())
	}
	c.slot.Swap(slot).Release()
	return nil
}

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
	f, err := ask(ctx, c, wire.Header{Op: op}, body)
	if err := errors.Join(err, c.Close()); err != nil {
		return wire.Frame{}, fmt.Errorf("ask %s: %w", addr, err)
	}
	var i wire.Introduction
	if self.Trust != nil && op == wire.OpIntroduce && json.Unmarshal(f.Body, &i) == nil && i.NodeID != theirs.NodeID {
		return wire.Frame{}, fmt.Errorf("the node at %s names another node ID in its greeting than in its proof of identity", addr)
	}
	return f, answerError(&f)
}

// AskRing returns the encoded metadata of node, which listens at addr. It calls as a member of id's cluster and generation, on a
// connection of its own. A refusal is a *wire.Error in the chain.
func (id Identity) AskRing(ctx context.Context, addr string, node ring.NodeID) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, nonMemberTimeout)
	defer cancel()
	hello := id.hello(node)
	hello.Caps = nil // the reply is to be one plain frame
	c, _, err := id.Trust.dialHello(ctx, id.dial, addr, wire.ConnPeer, hello)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	defer c.Close()
	f, err := ask(ctx, c, wire.Header{Op: wire.OpRing, Cluster: wire.ClusterCheck(id.ClusterID)}, nil)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", addr, err)
	}
	return f.Body, answerError(&f)
}

// ask sends the connection's only request and reads the answer.
func ask(ctx context.Context, c net.Conn, h wire.Header, body []byte) (wire.Frame, error) {
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return wire.Frame{}, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	h.Kind = wire.KindRequest
	h.ID = 1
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
	f, err := ask(ctx, c, wire.Header{Op: wire.OpJoin}, request)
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

// Trust says how nodes prove to each other who they are. A nil *Trust believes every hello.
// The Server's side of the handshake is run by a socket.TLSListener.
type Trust struct {
	Config func() *tls.Config // for each connection that is dialled
	// AllowPlain also takes nodes without TLS at their word, while a cluster is being secured.
	AllowPlain bool
	// Check reports why the holder of a verified node certificate is not the node that it
	// claims to be. The text is sent to it. It must not block, and may be nil.
	Check func(ring.NodeID, *x509.Certificate) error
	// Refused is told of connections that failed for a certificate, on either side. May be nil.
	Refused func(addr string, err error)
}

// ErrRemoved is Trust.Check's verdict on a former member. That gets no raft or stream connection
// and is not dialled. It may still send requests, of which the handlers must answer only those
// that tell it of its removal.
var ErrRemoved = errors.New("the node was removed from the cluster")

// IsUntrusted reports whether a connection failed because one side does not accept the other's
// certificate, or its lack of one.
func IsUntrusted(err error) bool {
	return socket.IsUntrusted(err) || errors.Is(err, &wire.Error{Code: wire.Unauthenticated})
}

// PlainRefusal answers a hello that comes without TLS.
func PlainRefusal() []byte {
	return appendHello(nil, wire.Unauthenticated, "", []byte("this port needs TLS: pass --certs-dir, or set client.Config.TLS"))
}

// dialHello is dialHello over TLS, with the answer checked against the certificate.
func (t *Trust) dialHello(ctx context.Context, dial dialFunc, addr string, kind byte, say wire.Hello) (net.Conn, wire.Hello, error) {
	if t == nil {
		return dialHello(ctx, dial, addr, kind, say)
	}
	c, theirs, err := dialHello(ctx, t.secure(dial), addr, kind, say)
	if err == nil {
		if err = t.verify(c, ring.NodeID(theirs.NodeID)); err == nil {
			return c, theirs, nil
		}
		_ = c.Close()
		err = &tls.CertificateVerificationError{Err: err}
	}
	if certs.IsExpiredAlert(err) {
		err = fmt.Errorf("the node there refuses this node's certificate (%w): renew it with ringcore certs node, or compare both nodes' clocks", err)
	} else if socket.IsAlert(err) {
		err = fmt.Errorf("the node there refuses this node's certificate (%w): compare both nodes' ca.crt and clocks", err)
	}
	if IsUntrusted(err) && t.Refused != nil {
		t.Refused(addr, err)
	}
	return nil, wire.Hello{}, err
}

// secure is dial with a handshake. A node that has a wrong certificate is never tried in plain text.
func (t *Trust) secure(dial dialFunc) dialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		c, err = socket.ClientTLS(ctx, c, t.Config())
		if t.AllowPlain && errors.Is(err, socket.ErrPlain) {
			return dial(ctx, addr)
		}
		return c, err
	}
}

// verify reports why the other end of c is not node.
func (t *Trust) verify(c net.Conn, node ring.NodeID) error {
	switch cert := certificate(c); {
	case t.AllowPlain && socket.TLSState(c) == nil:
		return nil
	case !certs.IsNode(cert):
		return errors.New("only nodes may connect this way, with a certificate from ringcore certs node")
	case t.Check != nil:
		return t.Check(node, cert)
	}
	return nil
}

// admit checks a caller that claims to be node, before it is told anything about this one.
func (t *Trust) admit(c *tracked, kind byte, node ring.NodeID) error {
	if t == nil || kind == wire.ConnClient {
		return nil
	}
	c.node.Store(&node) // before the check, so that Disconnect misses nobody who passed it
	err := t.verify(c.Conn, node)
	if err == nil || errors.Is(err, ErrRemoved) && (kind == wire.ConnPeer || kind == wire.ConnStrange) {
		return nil
	}
	if t.Refused != nil {
		t.Refused(c.RemoteAddr().String(), err)
	}
	_, _ = c.Write(appendHello(nil, wire.Unauthenticated, "", []byte(err.Error()))) // the connection ends either way
	return err
}

// certificate returns the certificate of the other end of c, which the handshake has verified; nil if it has none.
func certificate(c net.Conn) *x509.Certificate {
	if s := socket.TLSState(c); s != nil && len(s.PeerCertificates) > 0 {
		return s.PeerCertificates[0]
	}
	return nil
}
