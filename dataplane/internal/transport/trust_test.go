package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// withoutCertificate stands for a TLS connection whose caller has presented nothing.
type withoutCertificate struct{ net.Conn }

func (withoutCertificate) ConnectionState() tls.ConnectionState { return tls.ConnectionState{} }

// Whatever a caller without a certificate sends as a node, it is not told who answers.
func FuzzNodeWithoutCertificate(f *testing.F) {
	self := Identity{ClusterID: "secret-cluster", NodeID: "secret-node", Trust: &Trust{AllowPlain: true}}
	hello, _ := wire.EncodeHello(new(self.hello("")))
	for _, kind := range []byte{wire.ConnRaft, wire.ConnPeer, wire.ConnStream, wire.ConnStrange, wire.ConnEnroll} {
		f.Add(appendHello([]byte{kind}, wire.OK, self.ClusterID, hello))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		if bytes.HasPrefix(sent, []byte{wire.ConnClient}) {
			t.Skip()
		}
		bubble.Run(t, func(t *testing.T) {
			s := NewServer(ServerConfig{
				Identity: self, Requests: echo, Strangers: echo, Streams: streamFunc(echoStream), Member: func(ring.NodeID) bool { return true },
				Enroll: func(context.Context, string, []byte) ([]byte, *wire.Error) {
					return nil, &wire.Error{Code: wire.Unauthenticated}
				},
			})
			defer s.Close()
			here, there := net.Pipe()
			s.ServeConn(withoutCertificate{there})
			go here.Write(sent)
			f, err := wire.ReadFrame(here, maxHello)
			if err == nil && (f.Code != wire.Unauthenticated || f.Cluster != 0 || bytes.Contains(f.Body, []byte("secret"))) {
				t.Fatalf("answer %v: %s", f.Code, f.Body)
			}
			if more, _ := io.ReadAll(here); len(more) > 0 {
				t.Errorf("after the refusal: %q", more)
			}
		})
	})
}
