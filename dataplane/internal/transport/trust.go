package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/metadata/ring"
)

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

// certificate is that of the other end of c, which the handshake has verified; nil if it has none.
func certificate(c net.Conn) *x509.Certificate {
	if s := socket.TLSState(c); s != nil && len(s.PeerCertificates) > 0 {
		return s.PeerCertificates[0]
	}
	return nil
}
