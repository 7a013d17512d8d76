package routing

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/transport"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// netCluster is a fake cluster whose nodes reach each other through real Servers and Peers, on simulated machines.
type netCluster struct {
	*fakeCluster
	world    *sim.World
	machines map[ring.NodeID]*sim.Machine
	live     map[ring.NodeID]*transport.Liveness
	stop     map[ring.NodeID]func() // closes a node's port
}

// simulate runs story in virtual time.
func simulate(t *testing.T, story func(t *testing.T, w *sim.World)) {
	sim.Run(t, testenv.Rand(t).Uint64(), story)
}

func (x *fakeNode) Serve(r *transport.Request) {
	x.router.Serve(Inbound{r.Header, r.Body, r.From, r.Deadline, transport.Origin{Request: r}, r})
}

func newNetCluster(t *testing.T, w *sim.World, n int, g *ring.Ring, ids ...ring.NodeID) *netCluster {
	c := &netCluster{newFakeCluster(t, n, g, ids...), w, map[ring.NodeID]*sim.Machine{}, map[ring.NodeID]*transport.Liveness{}, map[ring.NodeID]func(){}}
	for _, id := range ids {
		c.machines[id] = w.NewMachine(string(id))
	}
	listeners := map[ring.NodeID]net.Listener{}
	for _, id := range ids {
		l, err := c.machines[id].Start().Listen(t.Context(), c.machines[id].Addr(0))
		wantOK(t, err)
		listeners[id] = l
	}
	for id, x := range c.nodes {
		who, live, l := transport.Identity{ClusterID: "c1", NodeID: id, Network: c.machines[id].Start()}, transport.NewLiveness(id), listeners[id]
		peers := transport.NewPeers(transport.PeersConfig{
			Identity: who, Liveness: live, Members: func() []ring.NodeID { return ids }, Logger: discard,
			Resolve: func(node ring.NodeID) (string, bool) { return listeners[node].Addr().String(), true },
		})
		t.Cleanup(func() { _ = peers.Close() })
		x.router.Peers, x.router.Up, x.router.Absent, x.router.Digests = peers, live.MaybeUp, peers.Absent, peers.Digests
		c.live[id], x.local.wall = live, true
		server := transport.NewServer(transport.ServerConfig{Identity: who, Requests: x, Member: func(ring.NodeID) bool { return true }, Logger: discard})
		var accept sync.WaitGroup
		accept.Go(func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				server.ServeConn(conn)
			}
		})
		c.stop[id] = func() { _ = l.Close(); accept.Wait(); _ = server.Close() }
		t.Cleanup(c.stop[id])
	}
	time.Sleep(time.Second) // all are connected
	return c
}

// waitUp waits until l says that node is up.
func waitUp(t *testing.T, l *transport.Liveness, node ring.NodeID) {
	t.Helper()
	for changed := l.Changed(); !l.Up(node); changed = l.Changed() {
		select {
		case <-changed:
		case <-time.After(20 * time.Second):
			t.Fatalf("node %s does not come up", node)
		}
	}
}

func TestRouterOverNetwork(t *testing.T) {
	simulate(t, func(t *testing.T, w *sim.World) {
		c := newNetCluster(t, w, 3, abc("a", "b", "c"), "a", "b", "c", "x")
		for i, at := range []ring.NodeID{"a", "b", "x"} {
			_, err := c.command(at, fmt.Sprintf("put %d", i), want(wire.QuorumAll))
			wantOK(t, err)
			got, err := c.query(at)
			wantOK(t, err)
			if got != fmt.Sprint(i) {
				t.Errorf("at %s: %q", at, got)
			}
		}
		// One node goes without a word.
		c.stop["c"]()
		_, err := c.command("a", "put after")
		wantOK(t, err)
		if v, err := c.query("b"); v != "after" || err != nil {
			t.Errorf("%q, %v", v, err)
		}
	})
}

// longestStall is what no operation may take while a quorum of its slots lives.
const longestStall = 1500 * time.Millisecond

// breakLinks breaks or mends the links of a node with all others: what it says, what it hears.
func (c *netCluster) breakLinks(node ring.NodeID, says, hears bool) {
	for other := range c.nodes {
		if other != node {
			c.world.SetLink(c.machines[node], c.machines[other], sim.Link{Broken: says})
			c.world.SetLink(c.machines[other], c.machines[node], sim.Link{Broken: hears})
		}
	}
}

// Whatever node hangs, or is disconnected one way or both ways, and be there two of them: as
// long as a majority of the slots lives, whoever asks a node that is well gets a right
// answer, soon.
func TestNoStallWhileAQuorumLives(t *testing.T) {
	testenv.Slow(t)
	ids := []ring.NodeID{"a", "b", "c", "d", "e", "x"}
	for name, x := range map[string]struct {
		list  []string
		fault []ring.NodeID
		says  bool
		hears bool
	}{
		"a replica hangs":              {[]string{"a", "b", "c"}, []ring.NodeID{"b"}, true, true},
		"a replica is not heard":       {[]string{"a", "b", "c"}, []ring.NodeID{"b"}, true, false},
		"a replica does not hear":      {[]string{"a", "b", "c"}, []ring.NodeID{"b"}, false, true},
		"a replica and another hang":   {[]string{"a", "b", "c"}, []ring.NodeID{"a", "d"}, true, true},
		"two of five replicas hang":    {[]string{"a", "b", "c", "d", "e"}, []ring.NodeID{"c", "d"}, true, true},
		"two of five, heard by nobody": {[]string{"a", "b", "c", "d", "e"}, []ring.NodeID{"a", "e"}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "a replica and another hang" {
				testenv.SlowUnderRace(t)
			}
			simulate(t, func(t *testing.T, w *sim.World) {
				c := newNetCluster(t, w, len(x.list), abc(x.list...), ids...)
				var users sync.WaitGroup
				var mu sync.Mutex
				longest, ops := time.Duration(0), 0
				end := time.Now().Add(7 * time.Second)
				for _, at := range ids {
					if at == x.fault[0] || len(x.fault) > 1 && at == x.fault[1] {
						continue
					}
					for i := range 3 {
						users.Go(func() {
							for n := 0; time.Now().Before(end); n++ {
								key := fmt.Sprint(at, i)
								begun := time.Now()
								err := c.step(at, key, n)
								took := time.Since(begun)
								mu.Lock()
								longest, ops = max(longest, took), ops+1
								mu.Unlock()
								if err != nil {
									t.Errorf("%s at %s after %v: %v", key, at, took, err)
								}
								time.Sleep(time.Duration(testenv.Rand(t).IntN(30)) * time.Millisecond)
							}
						})
					}
				}
				time.Sleep(time.Second)
				for _, id := range x.fault {
					c.breakLinks(id, x.says, x.hears)
				}
				time.Sleep(4 * time.Second)
				for _, id := range x.fault {
					c.breakLinks(id, false, false)
				}
				mended := time.Now()
				for _, id := range x.fault {
					for _, from := range ids {
						waitUp(t, c.live[from], id)
					}
				}
				if took := time.Since(mended); took > 500*time.Millisecond {
					t.Errorf("all are up again after %v", took)
				}
				users.Wait()
				t.Logf("%d operations, the longest %v", ops, longest)
				if longest > longestStall {
					t.Errorf("an operation took %v", longest)
				}
				time.Sleep(time.Minute) // hints, repairs
			})
		})
	}
}

// step writes the n-th value of a key, or reads it: after a write, and again a little
// later, when an earlier write that was delayed may have come.
func (c *netCluster) step(at ring.NodeID, key string, n int) error {
	call := wire.Call{Bucket: "b", Key: []byte(key), Body: fmt.Appendf(nil, "put %d", n/3)}
	if n%3 == 0 {
		_, err := c.nodes[at].router.Command(c.t.Context(), testService, call)
		return err
	}
	call.Body = []byte("get")
	reply, err := c.nodes[at].router.Query(c.t.Context(), testService, call)
	if err != nil {
		return err
	}
	it, _, err := wire.CutItem(reply)
	if want := fmt.Sprint(n / 3); err == nil && string(it.Value) != want {
		err = fmt.Errorf("read %q instead of %q", it.Value, want)
	}
	return err
}

// A command that may not run twice and is with a node that hangs ends with MAYBE, soon.
func TestForwardedToHungNode(t *testing.T) {
	simulate(t, func(t *testing.T, w *sim.World) {
		ids := []ring.NodeID{"a", "x"}
		c := newNetCluster(t, w, 1, abc("a"), ids...)
		c.breakLinks("a", true, true)
		begun := time.Now()
		_, err := c.command("x", "add")
		wantCode(t, err, wire.Maybe, "reply to a ping")
		if took := time.Since(begun); took > time.Second {
			t.Errorf("after %v", took)
		}
		_, err = c.command("x", "add")
		wantCode(t, err, wire.Unavailable, "")
	})
}
