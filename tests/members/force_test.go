package members

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// smallServices have fewer replicas than the cluster. When a node is forced out, others move up into their slots.
var smallServices = testcluster.Services(testcluster.Service("one", 1, testcluster.Highest{}), testcluster.Service("two", 2, testcluster.Highest{}))

// A service of two replicas loses nothing, also on a node that was away when it moved up. A service of one
// replica loses what only the lost node had, and goes on.
func TestForceRemoveMovesServicesUp(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 3, node.Config{Partitions: 16, VoterPatience: -1}, func(t *testing.T, c *testcluster.Cluster) {
		const keys = 48
		n1, lost, away := c.Node(0), c.Node(2), c.Join() // away does not vote
		c.Settle()
		for k := range keys {
			for _, service := range []string{"one", "two"} {
				_, err := n1.Command(t.Context(), service, wire.Call{Key: key(k), Body: fmt.Append(nil, k+1), Quorum: wire.QuorumAll})
				c.Must(err)
			}
		}
		was := n1.Parts().Meta.Ring()
		c.Stop(away)
		c.Stop(lost)
		remove := admin.ChangeRequest{Kind: "force-remove", Node: lost.Name(), Commit: true}
		c.AwaitError(wire.DataLoss, func() error { return tryChange(t, n1, remove) }, "partitions of service one have no other copy")
		if m, _ := state(n1).MemberByName(lost.Name()); m.Gone() {
			t.Fatal("it is removed, and nobody has accepted the loss")
		}
		remove.AcceptLoss = true
		stage(t, n1, remove)
		c.Restart(away)
		c.Settle()

		want := func(n *node.Node, service string, k int, r wire.Quorum, value int) {
			t.Helper()
			got, err := n.Query(t.Context(), service, wire.Call{Key: key(k), Quorum: r})
			if err != nil || cmp.Or(string(got), "0") != fmt.Sprint(value) {
				t.Fatalf("key %d of %s at %s: %q, %v; want %d", k, service, n.Name(), got, err, value)
			}
		}
		movedUp, gone := false, false
		for k := range keys {
			p := was.Locate("", key(k))
			movedUp = movedUp || was.Place(p, away.Info().ID) == 2 && holds(was, p, 2, lost)
			for _, n := range c.Nodes() {
				if holds(n1.Parts().Meta.Ring(), p, 2, n) {
					want(n, "two", k, 1, k+1) // its own copy
				}
				want(n, "two", k, wire.QuorumAll, k+1)
				if holds(was, p, 1, lost) {
					want(n, "one", k, 1, 0)
					gone = true
				} else {
					want(n, "one", k, 1, k+1)
				}
			}
		}
		if !movedUp || !gone {
			t.Errorf("this test shows nothing: the absent node moved up: %t; keys were lost: %t", movedUp, gone)
		}
	}, smallServices)
}

// holds reports whether n has one of the first slots of a partition.
func holds(r *ring.Ring, p ring.Partition, slots int, n *node.Node) bool {
	return slices.ContainsFunc(r.Replicas(p, slots), func(x ring.Replica) bool { return x.Node == n.Info().ID })
}

// A node that was forced out learns so at its next start, and stops for good.
func TestForcedOutNodeStops(t *testing.T) {
	story(t, 2, node.Config{Replicas: 2}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Node(1)
		c.Stop(n2)
		stage(t, n1, admin.ChangeRequest{Kind: "force-remove", Node: "n2", Commit: true})
		n2, err := c.TryRestart(n2, elsewhere)
		c.Must(err)
		c.AwaitStop(n2)
		c.WantError(n2.Err(), "removed from its cluster by force")
		_, err = c.TryRestart(n2, seed(n1))
		c.WantError(err, "removed from its cluster by force")
	})
}

// The cluster keeps no fewer replicas than a service asks for.
func TestReplicasNeedTheServices(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		for _, commit := range []bool{false, true} {
			wantCode(t, tryChange(t, c.Node(0), admin.ChangeRequest{Kind: "set", Replicas: new(1), Commit: commit}), wire.Refused, "service two")
		}
		c.Change(admin.ChangeRequest{Kind: "set", Replicas: new(2)})
	}, smallServices)
}

// A plan that loses data is committed only by the hash that it is shown with, not by the one that staging
// another change returns.
func TestLossIsReadBeforeACommit(t *testing.T) {
	story(t, 3, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n3 := c.Node(0), c.Node(2)
		c.Stop(c.Node(1))
		stage(t, n1, admin.ChangeRequest{Kind: "force-remove", Node: "n2", Stopped: new(true)})
		hash := stage(t, n3, admin.ChangeRequest{Kind: "set", Node: "n3", Weight: new(2)})
		wantCode(t, n1.Admin().CommitPlan(t.Context(), hash), wire.DataLoss)
		wantCode(t, n3.Admin().CommitPlan(t.Context(), hash), wire.DataLoss)
		plan := readPlan(t, n1)
		if !plan.LosesData {
			t.Fatalf("%+v", plan)
		}
		wantCode(t, n3.Admin().CommitPlan(t.Context(), "x"+plan.Plan), wire.Conflict)
		c.Must(n3.Admin().CommitPlan(t.Context(), plan.Plan))
	})
}

// Two nodes give slots away, and a crash takes their latest metadata. The cluster cannot be recovered on either
// without loss, since those slots' only copies are elsewhere. A node that meets such a recovery does not follow it.
func TestRecoveryKnowsWhatVnodesHaveDone(t *testing.T) {
	story(t, 3, node.Config{Partitions: 16, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		n, before := c.Nodes(), state(c.Node(0))
		folder := func(n *node.Node) string { return clusterDir(c, n, before.ClusterID) }
		await(t, "the metadata is on n2's disk", func() bool {
			st, err := metadata.Load(folder(n[1]))
			return err == nil && st.Epoch >= before.Epoch && !slices.ContainsFunc(st.Members, func(m metadata.Member) bool { return !m.Voter })
		})
		old, err := os.ReadFile(filepath.Join(folder(n[1]), "state.json"))
		c.Must(err)
		epoch := state(n[0]).Epoch
		c.Change(admin.ChangeRequest{Kind: "set", Node: "n1", Weight: new(8)})
		for _, x := range n[1:] {
			await(t, x.Name()+" has given slots away", func() bool { return x.Parts().Vnodes.HeldEpoch() > epoch })
		}
		for _, x := range n {
			c.Stop(x)
		}
		for _, x := range n[1:] {
			c.Must(os.WriteFile(filepath.Join(folder(x), "state.json"), old, 0o600))
			wantCode(t, recoverOn(t, c, x, false), wire.DataLoss, "the records here are of epoch")
		}
		c.Must(recoverOn(t, c, n[1], true))
		c.Restart(n[1])
		n3, err := c.TryRestart(n[2])
		c.Must(err)
		c.AwaitStop(n3)
		c.WantError(n3.Err(), "by another history")
	})
}

func recoverOn(t *testing.T, c *testcluster.Cluster, n *node.Node, acceptLoss bool) error {
	_, err := node.Recover(t.Context(), node.Env{Network: c.Network()}, c.Dir(n), true, acceptLoss)
	return err
}

// A node serves nothing while it waits for its undecided writes, so it must wait for those of all partitions at once.
func TestNodeWithUndecidedWritesFollowsARecoverySoon(t *testing.T) {
	story(t, 3, node.Config{Partitions: 32}, func(t *testing.T, c *testcluster.Cluster) {
		const keys = 200
		n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
		c.Fill(keys, "v")
		c.Isolate(n3) // before it has learnt that the last writes are committed
		c.Stop(n1)
		c.Kill(n2)
		_, err := node.Recover(t.Context(), node.Env{Network: c.Machine(n1).Start()}, c.Dir(n1), true, false)
		c.Must(err)
		c.Heal()
		n1 = c.Restart(n1)
		began := time.Now()
		await(t, "n3 follows", func() bool {
			p := n3.Parts()
			return p != nil && p.Meta.State().Generation() == state(n1).Generation()
		})
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("n3 has followed after %v", took)
		}
		c.Restart(n2)
		c.Settle()
		c.WantFilled(keys, "v", n3)
	})
}

// A node whose join is only staged is away while the plan is cleared and the cluster recovered. It hears of both at once.
func TestClearedJoinerGoesHomeAfterARecovery(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, joiner := c.Node(0), c.Node(1), c.Join(testcluster.Alone)
		c.PutAt(joiner, "own", "data")
		home := state(joiner).ClusterID
		c.Must(joiner.StageJoin(t.Context(), n1.Info().Addr, true))
		c.Stop(joiner)
		c.Must(n1.Admin().ClearPlan(t.Context()))
		await(t, "n2 knows", func() bool { return state(n2).Epoch >= state(n1).Epoch })
		c.Stop(n1)
		c.Stop(n2)
		c.Must(recoverOn(t, c, n2, false))
		joiner, err := c.TryRestart(joiner, seed(c.Restart(n2)))
		c.Must(err)
		await(t, "the joiner serves its own cluster", func() bool {
			p := joiner.Parts()
			ready, _ := joiner.Admin().Ready()
			return p != nil && p.Meta.State().ClusterID == home && ready
		})
		c.WantGet("own", "data", joiner)
	})
}

// One failed call does not prove that a member is lost.
func TestMemberThatIsRestartingIsNotTakenForLost(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n3 := c.Node(0), c.Node(2)
		c.Stop(n3)
		refusal := make(chan error, 1)
		go func() { refusal <- tryChange(t, n1, admin.ChangeRequest{Kind: "force-remove", Node: "n3"}) }()
		time.Sleep(50 * time.Millisecond)
		c.Restart(n3)
		wantCode(t, <-refusal, wire.Refused, "n3 answers")
	})
}
