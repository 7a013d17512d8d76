package gossip

import (
	"log/slog"
	"net"
	"net/netip"
	"testing"
)

// A node that listens everywhere tells others an address that they can dial, also while its
// name is not known.
func TestGossipIsReachedWhereItSays(t *testing.T) {
	for _, c := range []struct{ name, bind, advertise string }{
		{"everywhere", "0.0.0.0:0", ""},
		{"everywhere, IPv6", "[::]:0", ""},
		{"a name nobody knows yet", "0.0.0.0:0", "n1.ringcore.invalid"},
		{"loopback and a name nobody knows yet", "127.0.0.1:0", "n1.ringcore.invalid"},
		{"a name of this machine", "127.0.0.1:0", "localhost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			g, err := Open(GossipConfig{Identity: identity("a"), Bind: c.bind, Advertise: c.advertise, Key: make([]byte, 32), Profile: ProfileLocal, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			defer g.Close()
			addr := g.list.LocalNode().Address()
			if ip, err := netip.ParseAddrPort(addr); err != nil || ip.Addr().IsUnspecified() {
				t.Fatalf("others are told %s: %v", addr, err)
			}
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.Close()
		})
	}
}
