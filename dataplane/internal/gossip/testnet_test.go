package gossip

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/dataplane/internal/transport"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// memberlist's Shutdown does not wait for a probe under way, which takes half a second more.
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probe"))
}

var discard = slog.New(slog.DiscardHandler)

// testNet gives each node a simulated machine of its own, or puts all on loopback.
type testNet struct {
	t        *testing.T
	world    *sim.World // nil on loopback
	machines map[ring.NodeID]*sim.Machine
}

func loopback(t *testing.T) *testNet { return &testNet{t: t} }

// simulate runs story in virtual time.
func simulate(t *testing.T, story func(t *testing.T, w *testNet)) {
	t.Helper()
	sim.Run(t, testenv.Rand(t).Uint64(), func(t *testing.T, world *sim.World) { story(t, &testNet{t, world, map[ring.NodeID]*sim.Machine{}}) })
}

func (w *testNet) machine(id ring.NodeID) *sim.Machine {
	if w.machines[id] == nil {
		w.machines[id] = w.world.NewMachine(string(id))
	}
	return w.machines[id]
}

func (w *testNet) listen(id ring.NodeID) net.Listener {
	nw, free := w.network(id)
	l, err := nw.Listen(w.t.Context(), free)
	wantOK(w.t, err)
	w.t.Cleanup(func() { _ = l.Close() })
	return l
}

// connect dials from the machine of node "a".
func (w *testNet) connect(addr string) net.Conn {
	c, err := w.machine("a").Start().Dial(w.t.Context(), addr)
	wantOK(w.t, err)
	w.t.Cleanup(func() { _ = c.Close() })
	return c
}

// network returns the network of a node, and an address with a free port on it.
func (w *testNet) network(id ring.NodeID) (_ network.Network, free string) {
	if w.world == nil {
		return network.OS{}, "127.0.0.1:0"
	}
	m := w.machine(id)
	return m.Start(), m.Addr(0)
}

// identity is that of a node in the tests' only cluster.
func identity(node ring.NodeID) transport.Identity {
	return transport.Identity{ClusterID: "c1", NodeID: node}
}

// soon is a context for what must happen, but not at once.
func soon(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// receive waits for a value on c.
func receive[T any](t testing.TB, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-soon(t).Done():
		t.Fatal("nothing came")
		panic("unreachable")
	}
}

func wantOK(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// closedByServer waits for the end of c and returns what came before it.
func closedByServer(t *testing.T, c net.Conn) []byte {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(c)
	var late net.Error
	if errors.As(err, &late) && late.Timeout() {
		t.Fatal("the server does not close the connection")
	}
	return b
}
