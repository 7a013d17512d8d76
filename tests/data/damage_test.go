package data

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// recorder keeps the first bytes that callers send to an address: a hello and the first requests.
type recorder struct {
	mu      sync.Mutex
	longest map[recording][]byte
}

type recording struct {
	addr string
	kind byte // of the connection
}

// recordedNetwork is a network whose outgoing connections are recorded.
type recordedNetwork struct {
	network.Network
	*recorder
}

func (n recordedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	var sent []byte
	return tappedConn{conn, func(b []byte) {
		n.mu.Lock()
		defer n.mu.Unlock()
		if sent = append(sent, b[:min(len(b), 1024-len(sent))]...); len(sent) > 0 && len(sent) > len(n.longest[recording{addr, sent[0]}]) {
			n.longest[recording{addr, sent[0]}] = sent
		}
	}, new(atomic.Bool)}, nil
}

func (r *recorder) sentTo(addr string, kind byte) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.longest[recording{addr, kind}]
}

// sendWithEachBitFlipped sends a message once for each of its bits, each time on a new connection. The node must
// close each after the caller has.
func sendWithEachBitFlipped(t *testing.T, c *cluster, addr string, message []byte) {
	t.Helper()
	if len(message) == 0 {
		t.Fatal("nothing was recorded")
	}
	testcluster.ForEach(t, 8*len(message), func(bit int) error {
		damaged := bytes.Clone(message)
		damaged[bit/8] ^= 1 << (bit % 8)
		conn, err := c.Dial(t.Context(), "tcp", addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, _ = conn.Write(damaged) // the node may hang up first
		_ = conn.(interface{ CloseWrite() error }).CloseWrite()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("%s does not hang up after %q", addr, damaged)
		}
		return nil
	})
}

// Real traffic is played to a node again with each bit flipped. Package dataplane does that for gossip.
func TestFlippedBitsOnEveryPort(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	simulate(t, 0, node.Config{Replicas: 2}, func(t *testing.T, c *cluster) {
		r := &recorder{longest: make(map[recording][]byte)}
		record := func(s *testcluster.Spec) {
			s.Tap = func(n network.Network) network.Network { return recordedNetwork{n, r} }
		}
		c.Join(record)
		c.Put("kept", "value")
		n2 := c.Join(record)
		at := n2.Info()
		c.Join(record, func(s *testcluster.Spec) { s.Join = []string{at.Addr} }) // from three nodes on, n2 runs raft
		c.Settle()
		cl := c.Client(client.Config{Addrs: []string{at.Addr}, Dial: recordedNetwork{c.Network(), r}.Dial})
		noError(t, cl.Put(t.Context(), "default", []byte("key"), []byte("value"), client.WriteOptions{}))

		for _, kind := range []byte{wire.ConnRaft, wire.ConnPeer, wire.ConnStream, wire.ConnClient, wire.ConnStrange} {
			c.Logf("damaged connections of kind %c", kind)
			sendWithEachBitFlipped(t, c, at.Addr, r.sentTo(at.Addr, kind))
		}
		sendWithEachBitFlipped(t, c, at.HTTPAddr, []byte("PUT /v1/kv/default/key?w=2 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv"))
		sendWithEachBitFlipped(t, c, at.RESPAddr, []byte("*5\r\n$3\r\nSET\r\n$3\r\nkey\r\n$1\r\nv\r\n$2\r\nEX\r\n$2\r\n60\r\n"))

		_, err := n2.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "set", Node: "n2", Zone: new("b"), Commit: true})
		noError(t, err)
		c.Settle()
		c.WantGet("kept", "value")
	})
}

func TestFlippedBitsInATLSHandshake(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 0, node.Config{}, func(t *testing.T, c *cluster) {
		n := c.Join(testcluster.Secure)
		var hello []byte
		conn, _ := net.Pipe()
		noError(t, conn.Close()) // the handshake ends with its first message
		tapped := tappedConn{conn, func(b []byte) { hello = append(hello, b...) }, new(atomic.Bool)}
		_ = tls.Client(tapped, &tls.Config{ServerName: "localhost", MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519}}).Handshake()
		sendWithEachBitFlipped(t, c, n.Info().Addr, hello)
		c.Put("key", "value")
	})
}
