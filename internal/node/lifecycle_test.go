package node_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// withTwoNodes runs f on two simulated nodes that both hold every key.
func withTwoNodes(t *testing.T, cfg node.Config, f func(t *testing.T, c *testcluster.Cluster, n1, n2 *node.Node)) {
	t.Parallel()
	cfg.Partitions, cfg.Replicas = 8, 2
	testcluster.Simulate(t, 2, cfg, func(t *testing.T, c *testcluster.Cluster) { f(t, c, c.Node(0), c.Node(1)) })
}

// A node holds its lifecycle lock while it closes a core, so no goroutine of the core may wait for that lock.
func TestCoreStopsWhileTheNodeIsLocked(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	testcluster.Simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Join(testcluster.Alone)
		c.Must(n2.StageJoin(t.Context(), n1.Info().Addr, false))
		defer n2.HoldLifecycle()()
		c.Must(n1.Admin().CommitPlan(t.Context(), n1.Parts().Meta.State().PlanBasis()))
		c.Settle()
		stopped := make(chan struct{})
		go func() { n2.StopCoreTasks(); close(stopped) }()
		select {
		case <-stopped:
		case <-time.After(time.Second):
			t.Error("the core's goroutines do not end")
		}
	})
}

// A node that hears of a later generation refuses its own callers and other nodes at once. Here it cannot follow
// while the test has its lock. It then learns that there is nothing to follow, and serves again.
func TestOutdatedNodeAnswersNothing(t *testing.T) {
	withTwoNodes(t, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster, n1, n2 *node.Node) {
		get := func(at *node.Node, r wire.Quorum) error {
			_, err := at.KV().Get(t.Context(), testcluster.Bucket, []byte("key"), kv.Options{R: r})
			return err
		}
		c.Put("key", "old")
		c.WantGet("key", "old")
		release := n2.HoldLifecycle()
		defer release()
		n2.SawEpoch(n1.Info().ID, n2.Parts().Meta.Ring().InGeneration(1).Epoch)
		if err := get(n2, 1); !errors.Is(err, &wire.Error{Code: wire.Unavailable}) || !strings.Contains(err.Error(), "was recovered without this node") {
			t.Errorf("its own callers get %v", err)
		}
		if get(n1, wire.QuorumAll) == nil {
			t.Error("it answers another node")
		}
		release()
		testcluster.Eventually(t, "it serves again", func() error { return get(n2, 0) })
	})
}

// A stranger's claim of a later generation neither stops a node nor changes where it looks for others.
func TestStrangersFrameStopsNobody(t *testing.T) {
	withTwoNodes(t, node.Config{}, func(t *testing.T, c *testcluster.Cluster, n1, n2 *node.Node) {
		c.Put("key", "value")
		me, cluster, later := n1.Info(), n1.Parts().Meta.State().ClusterID, wire.Generation{N: 7}
		for _, about := range []node.Info{me, n2.Info()} {
			body, err := json.Marshal(wire.Introduction{ClusterID: cluster, NodeID: string(about.ID), Name: about.Name, Addr: c.Machine(n2).Addr(1), Generation: later})
			c.Must(err)
			_, err = dataplane.CallStranger(t.Context(), me.Addr, dataplane.Identity{NodeID: about.ID, Network: c.Network()}, wire.OpIntroduce, body)
			c.Must(err)
			p := dataplane.NewPeers(dataplane.PeersConfig{
				Identity: dataplane.Identity{ClusterID: cluster, NodeID: about.ID, Generation: later, Network: c.Network()},
				Liveness: dataplane.NewLiveness(about.ID), Logger: slog.New(slog.DiscardHandler),
				Resolve: func(ring.NodeID) (string, bool) { return me.Addr, true },
			})
			if _, err := p.Dial(t.Context(), me.ID, wire.ConnStream); err == nil {
				t.Error("a hello of a later generation was accepted")
			}
			c.Must(p.Close())
			if n1.Outdated() {
				t.Errorf("n1 believes what it hears of %s", about.Name)
			}
			c.WantGet("key", "value")
			_, err = n1.KV().Get(t.Context(), testcluster.Bucket, []byte("key"), kv.Options{R: wire.QuorumAll})
			c.Must(err)
		}
		if addr, _ := n1.Resolve(n2.Info().ID); addr != n2.Info().Addr {
			t.Errorf("n1 looks for n2 at %s, it is at %s", addr, n2.Info().Addr)
		}
	})
}

// n2 runs the service through its removal, as if it had been cut off, and is kept from reopening.
func TestDataOfARemovedServiceIsFencedOff(t *testing.T) {
	testenv.Long(t)
	cfg := node.Config{Services: []vnodes.Service{testcluster.Service("memos", 2, testcluster.Highest{})}}
	withTwoNodes(t, cfg, func(t *testing.T, c *testcluster.Cluster, n1, n2 *node.Node) {
		const keys = 24
		ctx, id1, id2 := t.Context(), n1.Info().ID, n2.Info().ID
		testcluster.ForEach(t, keys, func(i int) error {
			_, err := n1.Command(ctx, "memos", wire.Call{Key: []byte(testcluster.Key(i)), Body: []byte("9")})
			return err
		})
		release := n2.HoldLifecycle()
		defer release()
		stale, before := n2.Parts(), n1.Parts()
		c.Must(stale.Meta.Propose(ctx, metadata.Make(metadata.Change{Kind: metadata.ChangeRemoveService, Service: "memos"})))
		testcluster.Eventually(t, "n1 reopens", func() error {
			if now := n1.Parts(); now == nil || now == before {
				return errors.New("it has not")
			}
			return nil
		})
		c.AwaitError(wire.Unavailable, func() error {
			_, err := stale.Peers.Call(ctx, id1, wire.Header{Op: wire.OpHintStores, Service: wire.ServiceID("memos")}, nil)
			return err
		}, "service memos is not running on n2")
		_, err := n1.Parts().Peers.Stream(ctx, id2)
		c.WantError(err, "n2 has not deleted the data")
		s, err := stale.Peers.Stream(ctx, id1)
		c.Must(err)
		c.Must(errors.Join(s.WriteFrame(&wire.Header{Kind: wire.KindRequest, Op: wire.OpHintsFor}, []byte("{}")), s.Flush()))
		if f, err := s.ReadFrame(); err == nil {
			t.Errorf("a stream of the stale node is answered: %v", f.Code)
		}
		c.Must(s.Close())

		release()
		c.AwaitHealthy()
		testcluster.ForEach(t, keys, func(i int) error {
			got, err := n2.Query(ctx, "memos", wire.Call{Key: []byte(testcluster.Key(i))})
			if err == nil && cmp.Or(string(got), "0") != "0" {
				err = fmt.Errorf("the removed value %s is back", got)
			}
			return err
		})
	})
}
