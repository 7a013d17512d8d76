package failures

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const (
	noticeBound   = 1500 * time.Millisecond // of a request that meets one failed node
	failoverBound = 2 * time.Second         // of a request whose key has a majority
)

// startLoad starts reads and writes of single keys, in exact and in quorum buckets.
func startLoad(t *testing.T, c *testcluster.Cluster, pause time.Duration, more ...workload.Kind) *workload.Load {
	t.Helper()
	return workload.Start(t, c, workload.Options{
		Seed:  4*c.Seed + 2, // makes workload.SwitchingBucket exact
		Pause: pause, Kinds: append(more, workload.ExactRegisters, workload.Counters, workload.QuorumRegisters),
	})
}

// wantServed checks that no call has failed, or taken longer than bound. Transactions always have failoverBound.
func wantServed(t *testing.T, stats workload.Stats, bound time.Duration) {
	t.Helper()
	for kind, s := range stats {
		if len(s.Errors) > 0 {
			t.Errorf("%s: errors %v, the first: %s", kind, s.Errors, s.FirstError)
		}
		if kind == workload.SwitchingTransactions && s.Longest > failoverBound || kind != workload.SwitchingTransactions && s.Longest > bound {
			t.Errorf("%s: a call took %v: %s", kind, s.Longest, s.Slowest)
		}
	}
	if stats[workload.ExactRegisters].Written == 0 || stats[workload.QuorumRegisters].Written == 0 {
		t.Errorf("too little was written: %+v", stats)
	}
}

// One node of three fails and returns. Those who ask other nodes get no error, and wait only until it is noticed.
func TestNodeFailsUnderLoad(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	type step = func(*testcluster.Cluster, *node.Node)
	restart := func(c *testcluster.Cluster, n *node.Node) { c.Restart(n) }
	flap := func(end step) step {
		return func(c *testcluster.Cluster, n *node.Node) {
			for range 5 {
				end(c, n)
				c.Restart(n)
			}
			end(c, n)
		}
	}
	withClock := func(skew time.Duration) step {
		return func(c *testcluster.Cluster, n *node.Node) {
			c.Crash(n)
			c.Restart(n)
			time.Sleep(2 * time.Second)
			c.Machine(n).SetClock(skew)
		}
	}
	for name, x := range map[string]struct{ fail, end step }{
		"clock behind":     {withClock(-time.Hour), withClock(0)},
		"pause":            {(*testcluster.Cluster).Pause, (*testcluster.Cluster).Resume},
		"kill -9":          {(*testcluster.Cluster).Crash, restart},
		"power failure":    {(*testcluster.Cluster).Kill, restart},
		"repeated stop":    {flap((*testcluster.Cluster).Stop), restart},
		"repeated kill -9": {flap((*testcluster.Cluster).Crash), restart},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
				load := startLoad(t, c, 100*time.Millisecond, workload.SwitchingTransactions)
				for _, victim := range c.Nodes()[:2] { // raft's leader, then another
					began := load.Mark()
					time.Sleep(500 * time.Millisecond)
					x.fail(c, victim)
					time.Sleep(3 * time.Second)
					x.end(c, victim)
					time.Sleep(2 * time.Second)
					wantServed(t, load.Since(began, workload.NotAt(victim)), noticeBound)
					c.Settle()
				}
				load.Check()
			})
		})
	}
}

// A node that is disconnected from all for a second is about to write keys that others have written since: its callers
// have asked elsewhere.
func TestDisconnectedForASecond(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		load := startLoad(t, c, 10*time.Millisecond)
		for _, victim := range c.Nodes() {
			time.Sleep(100 * time.Millisecond)
			c.Isolate(victim)
			c.World().SetLink(c.ClientMachine(), c.Machine(victim), sim.Link{Broken: true})
			c.World().SetLink(c.Machine(victim), c.ClientMachine(), sim.Link{Broken: true})
			time.Sleep(800*time.Millisecond + testenv.Below(t, 150*time.Millisecond))
			c.Heal()
			time.Sleep(time.Second)
		}
		c.Settle()
		load.Check()
	})
}

// Two of five nodes crash or hang at a time, and the next two soon after they are back. Each key that has a
// majority of its replicas is served within the bound.
func TestTwoOfFiveNodesFail(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, replicas := range []int{3, 5} {
		t.Run(fmt.Sprint("replicas ", replicas), func(t *testing.T) {
			testcluster.Simulate(t, 5, node.Config{Replicas: replicas}, func(t *testing.T, c *testcluster.Cluster) {
				r := rand.New(rand.NewPCG(c.Seed, 0))
				load, nodes := startLoad(t, c, 0), c.Nodes()
				owners, keys := ringAt(t, nodes[0]).Owners, keyOfEachPartition(t, nodes[0], bucket)
				for range 4 {
					r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
					for _, n := range nodes[:2] {
						testcluster.Pick(r, []func(*node.Node){c.Crash, c.Pause})(n)
					}
					testcluster.ForEach(t, len(keys), func(p int) error {
						up := slices.DeleteFunc(slices.Clone(owners[p]), func(name string) bool { return name == nodes[0].Name() || name == nodes[1].Name() })
						if len(up) < ring.Majority(replicas) {
							return nil
						}
						began := time.Now()
						err := c.Named(nodes[2+p%3].Name()).KV().Put(t.Context(), bucket, []byte(keys[p]), []byte("v"), kv.Options{})
						if took := time.Since(began); err != nil || took > failoverBound {
							return fmt.Errorf("a write to %v took %v, error %v", owners[p], took, err)
						}
						return nil
					})
					time.Sleep(testcluster.Between(r, time.Millisecond, 2*time.Second))
					c.Heal()
					for _, n := range nodes[:2] {
						if c.Named(n.Name()) == nil {
							c.Restart(n)
						}
					}
					time.Sleep(testcluster.Between(r, time.Millisecond, 2*time.Second))
				}
				c.Settle()
				load.Check()
			})
		})
	}
}

// In riak_kv#1754, acknowledged writes were lost when two nodes joined five and left again, with all quorums at
// a majority of primaries. Here nothing is lost, no call fails, and no file is left behind.
func TestTwoJoinFiveAndLeave(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 5, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(200, "v") // so that each slot has a file
		load := startLoad(t, c, 25*time.Millisecond)
		buckets, err := c.Node(0).Admin().Buckets(t.Context())
		c.Must(err)
		for _, b := range buckets {
			setBucket(t, c.Node(0), b.Bucket, wire.BucketChange{PR: new(wire.QuorumMajority), PW: new(wire.QuorumMajority)})
		}
		time.Sleep(time.Second)
		two := []*node.Node{c.Join(), c.Join()}
		c.Settle()
		time.Sleep(time.Second)
		for _, n := range two {
			c.Change(admin.ChangeRequest{Kind: "leave", Node: n.Name()})
		}
		for _, n := range two {
			c.AwaitStop(n)
		}
		c.Settle()
		time.Sleep(time.Second)
		wantServed(t, load.Since(0, workload.NotAt(two...)), failoverBound)
		load.Check()
		awaitOwnFiles(t, c, append(c.Nodes(), two...))
	})
}

// A quorum bucket can hand a value out twice, even without faults. An exact one does not.
func TestQuorumBucketsAreNotLinearizable(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for mode, wantTwice := range map[string]bool{"quorum": true, "exact": false} {
		t.Run(mode, func(t *testing.T) {
			testcluster.Simulate(t, 3, node.Config{Buckets: mode}, func(t *testing.T, c *testcluster.Cluster) {
				const keys = 20
				var taken atomic.Int64
				c.Fill(keys, "ticket")
				testcluster.ForEach(t, 3*keys, func(i int) error {
					_, err := c.Node(i%3).KV().Delete(t.Context(), bucket, []byte(testcluster.Key(i/3)), kv.Options{})
					if errors.Is(err, kv.ErrNotFound) {
						return nil
					}
					taken.Add(1)
					return err
				})
				if n := taken.Load(); n < keys || n > keys != wantTwice {
					t.Errorf("%d tickets were taken %d times", keys, n)
				}
			})
		})
	}
}
