package transport

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// flippingConn flips one bit of what is written after it is armed.
type flippingConn struct {
	net.Conn
	bit int // from the next write's start; negative for none
}

func (c *flippingConn) Write(b []byte) (int, error) {
	if b = bytes.Clone(b); c.bit >= 0 && c.bit < 8*len(b) {
		b[c.bit/8] ^= 1 << (c.bit % 8)
	}
	c.bit -= 8 * len(b)
	return c.Conn.Write(b)
}

func TestRaftReadsNoDamagedBytes(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		n := w.serve(ServerConfig{})
		var link *flippingConn
		p := w.peers(PeersConfig{Connect: func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := w.dial(ctx, addr)
			link = &flippingConn{c, -1}
			return link, err
		}})
		transfer := func(message []byte, flip int) ([]byte, error) {
			out, err := p.Dial(soon(t), "b", wire.ConnRaft)
			if err != nil {
				t.Fatal(err)
			}
			in, err := n.server.RaftListener().Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer in.Close()
			link.bit = flip
			go func() {
				_, _ = out.Write(message) // a failure shows in what is read
				_ = out.Close()
			}()
			return io.ReadAll(in)
		}
		for bit := range 8 * (wire.HeaderSize + len("vote")) {
			if got, err := transfer([]byte("vote"), bit); err == nil || len(got) > 0 {
				t.Fatalf("bit %d: read %q, %v", bit, got, err)
			}
		}
		snapshot := bytes.Repeat([]byte("state"), 100_000)
		if got, err := transfer(snapshot, -1); err != nil || !bytes.Equal(got, snapshot) {
			t.Fatalf("read %d bytes of %d, %v", len(got), len(snapshot), err)
		}
	})
}

// An older node announces no frames for raft, and gets none.
func TestRaftOfAnOlderNodeIsUnframed(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		n := w.serve(ServerConfig{})
		older := identity("a").hello("b")
		older.Caps = []string{wire.CapTrace, wire.CapBatch, wire.CapDigest}
		out, _, err := dialHello(soon(t), w.dial, n.id.Addr, wire.ConnRaft, older)
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		in, err := n.server.RaftListener().Accept()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = in.Write([]byte("vote")) // a failure shows in what is read
		_ = in.Close()
		if got := closedByServer(t, out); string(got) != "vote" {
			t.Fatalf("read %q", got)
		}
	})
}
