package dataplane

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// oneOwner is a node of a ring whose partitions all belong to "b". Its vnodes answer with its name.
type oneOwner struct {
	Local  // the methods that are not needed
	name   ring.NodeID
	router *Router
}

func (*oneOwner) Ring() *ring.Ring                                     { return ring.New(8, 1, "b") }
func (*oneOwner) Fetch(context.Context, ring.Epoch, ring.NodeID) error { return nil }

func (*oneOwner) Service(uint32) (wire.ServiceInfo, bool) {
	return wire.ServiceInfo{Name: "s", N: 1}, true
}

func (n *oneOwner) Dispatch(r *wire.Request) {
	if r.Op == wire.OpHintStores {
		r.Reply(wire.OK, 1, nil)
		return
	}
	r.Reply(wire.OK, 1, []byte(n.name))
}

func (n *oneOwner) Cover(_ context.Context, _ *wire.CoverCall, emit func(*wire.Item) error) error {
	return emit(&wire.Item{Key: []byte(n.name)})
}

func (n *oneOwner) ServeStream(ctx context.Context, s *Stream) {
	if first, err := s.ReadFrame(); err == nil {
		n.router.ServeStream(ctx, s, first)
	}
}

// A Router that is given Peers sends requests and opens streams through them, and serves both for a Server.
func TestPartsWorkTogether(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		servers, routers := map[string]*Server{}, map[ring.NodeID]*Router{}
		for _, id := range []ring.NodeID{"a", "b"} {
			who, n, yes := Identity{ClusterID: "c", NodeID: id}, &oneOwner{name: id}, func(ring.NodeID) bool { return true }
			peers := NewPeers(PeersConfig{
				Identity: who, Logger: slog.New(slog.DiscardHandler), Resolve: func(node ring.NodeID) (string, bool) { return string(node), true },
				Connect: func(_ context.Context, addr string) (net.Conn, error) {
					near, far := net.Pipe()
					servers[addr].ServeConn(far)
					return near, nil
				},
			})
			defer peers.Close()
			n.router = NewRouter(RouterConfig{Self: id, Rings: n, Local: n, Peers: peers, Up: yes})
			defer n.router.Close()
			routers[id], servers[string(id)] = n.router, NewServer(ServerConfig{Identity: who, Requests: n.router, Streams: n, Member: yes})
			defer servers[string(id)].Close()
		}
		if reply, err := routers["a"].Command(t.Context(), "s", wire.Call{Key: []byte("k")}); string(reply) != "b" || err != nil {
			t.Errorf("command: %q, %v", reply, err)
		}
		if a, b := routers["a"].Requests(), routers["b"].Requests(); len(a) != 1 || len(b) != 0 {
			t.Errorf("counted %v at the caller's node, and %v at the owner", a, b)
		}
		keys := ""
		res, err := routers["a"].Cover(t.Context(), "s", nil, CoverOptions{}, func(it CoverItem) error {
			keys += string(it.Item.Key)
			return nil
		})
		if keys != "bbbbbbbb" || !res.Complete || err != nil {
			t.Errorf("coverage: %q, %+v, %v", keys, res, err)
		}
	})
}
