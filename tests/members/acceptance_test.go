package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Acceptance tests of riak_core; docs/maintainers/acceptance.md says which test shows which.

const builtKeys = 64

func TestOneNodeKeepsItsDataOverARestart(t *testing.T) {
	story(t, 1, node.Config{Partitions: ring.DefaultPartitions}, func(_ *testing.T, c *testcluster.Cluster) {
		c.Fill(builtKeys, "value")
		c.Restart(c.Node(0))
		c.WantFilled(builtKeys, "value")
		c.WantGet("nothing", "")
	})
}

func TestJoinAndLeave(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas", replicas), func(t *testing.T) {
			story(t, 1, node.Config{Replicas: replicas, Partitions: 16}, func(t *testing.T, c *testcluster.Cluster) {
				c.Fill(builtKeys, "value")
				n2 := c.Join()
				c.Settle()
				c.Must(c.Join(testcluster.Alone).Join(t.Context(), n2.Info().Addr, false))
				c.Settle()
				c.WantFilled(builtKeys, "value")
				c.Must(c.Node(0).Leave(t.Context(), "n2"))
				c.AwaitStop(n2)
				c.Settle()
				c.WantFilled(builtKeys, "value")
			})
		})
	}
}

// wantAgreement checks that all nodes know the same ring and just each other as members, that each has its
// share, and that every key is read from as many replicas as there are.
func wantAgreement(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	c.Settle()
	nodes := c.Nodes()
	for _, n := range nodes {
		await(t, n.Name()+" knows what the others know", func() bool {
			st := state(n)
			return st.Epoch == state(nodes[0]).Epoch && len(slices.DeleteFunc(slices.Clone(st.Members), func(m metadata.Member) bool { return m.Gone() })) == len(nodes)
		})
		r := n.Parts().Meta.Ring()
		for _, m := range nodes {
			if got, share := ring.Shares(r)[m.Info().ID].Owned, r.Q()/len(nodes); got < share || got > share+1 {
				t.Errorf("%s says that %s owns %d of %d partitions", n.Name(), m.Name(), got, r.Q())
			}
		}
	}
	for i := range builtKeys {
		obj, err := nodes[i%len(nodes)].KV().Get(t.Context(), testcluster.Bucket, key(i), kv.Options{R: wire.Quorum(min(3, len(nodes)))})
		if err != nil || string(obj.Value) != fmt.Sprint("value", i) {
			t.Fatalf("key %d: %q, %v", i, obj.Value, err)
		}
	}
}

// AT1, AT3, AT7: a cluster of four is built one by one, two are restarted, three leave, and one joins anew
// under a name that has left.
func TestBuiltUpAndTakenDown(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 1, node.Config{Partitions: 16}, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(builtKeys, "value")
		for range 3 {
			c.Join()
			wantAgreement(t, c)
		}
		n := c.Nodes()
		for _, x := range n[:2] {
			c.Restart(x)
			wantAgreement(t, c)
		}
		leave := func(x *node.Node) {
			c.Must(c.Named("n4").Leave(t.Context(), x.Name()))
			if x = c.Named(x.Name()); x != nil {
				c.AwaitStop(x)
			}
			wantAgreement(t, c)
		}
		leave(n[0])
		leave(n[1])
		c.Forget(n[0])
		again := c.Join(testcluster.Named("n1"))
		wantAgreement(t, c)
		wantNothingToRepair(t, n[2])
		leave(again)
		leave(n[2])
	})
}

// wantNothingToRepair compares every record on all replicas.
func wantNothingToRepair(t *testing.T, n *node.Node) {
	t.Helper()
	started, err := n.Admin().Repair(t.Context(), admin.RepairRequest{})
	if err != nil {
		t.Fatal(err)
	}
	await(t, "every partition is compared", func() bool {
		all, err := n.Admin().Repairs(t.Context())
		done := 0
		for _, r := range all.Repairs {
			if r.ID != started.ID {
				continue
			}
			if done += r.Done; r.Sent+r.Received > 0 || r.Failed > 0 {
				t.Fatalf("the replicas differ: %+v", r)
			}
		}
		return err == nil && done >= started.Partitions
	})
}

// AT6: a join through a member without a majority fails or waits. It succeeds when the majority is back.
func TestJoinByAMemberThatIsNotReady(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Nodes()
		for _, x := range n {
			c.Stop(x)
		}
		n1, n4 := c.Restart(n[0]), c.Join(testcluster.Alone)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := n4.Join(ctx, n1.Info().Addr, false)
		if err == nil || strings.TrimSpace(err.Error()) == "" {
			t.Fatalf("joined by a node that has no majority: %v", err)
		}
		c.Restart(n[1], seed(n1))
		c.Restart(n[2], seed(n1))
		if !errors.Is(err, &wire.Error{Code: wire.Maybe}) { // else it goes on asking by itself
			c.Must(n4.Join(t.Context(), n1.Info().Addr, false))
		}
		c.Settle()
	})
}

// wantListed lists a bucket through each node. Each key must come once.
func wantListed(t *testing.T, bucket string, keys int, complete bool, at ...*node.Node) {
	t.Helper()
	for _, n := range at {
		seen, entries := make(map[string]bool), 0
		cover, err := n.KV().Keys(t.Context(), bucket, kv.Options{}, func(e *kv.Entry) error {
			seen[string(e.Key)] = true
			entries++
			return nil
		})
		if err != nil || cover.Complete != complete || !complete && len(cover.Missing) == 0 || len(seen) != keys || entries != keys {
			t.Fatalf("%s lists %d keys in %d entries, want %d: %+v, %v", n.Name(), len(seen), entries, keys, cover, err)
		}
	}
}

// AT32: keys are deleted while their node is being replaced. Each delete returns the value, and none comes
// back. Records are copied only after half of the deletes, so a delete that waits for a copy fails.
func TestDeletesDuringAReplace(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys = 128
	value := strings.Repeat("v", 8000)
	for _, replicas := range []int{1, 2} {
		t.Run(fmt.Sprint("replicas", replicas), func(t *testing.T) {
			story(t, 1, node.Config{Replicas: replicas, Partitions: 16}, func(t *testing.T, c *testcluster.Cluster) {
				var copying atomic.Bool
				held, release := context.WithCancel(t.Context())
				defer release()
				n1, n2 := c.Node(0), c.Join(failpoint(func(p wire.Failpoint) {
					if p == wire.SourceChunk {
						copying.Store(true)
						<-held.Done()
					}
				}))
				limit := func(bytes int64) {
					_, err := n1.Admin().SetLimits(t.Context(), admin.LimitsRequest{Limits: admin.Limits{BytesOut: bytes}})
					c.Must(err)
				}
				c.Settle()
				for i := range keys {
					c.Put(testcluster.Key(i), value)
				}
				c.AwaitApplied(n2) // else its first chunk may be sent, and held, while writes are paused
				c.StageJoin(n1)
				limit(300_000)
				c.Must(tryChange(t, n1, admin.ChangeRequest{Kind: "replace", Old: "n2", New: "n3"}))
				c.Must(n1.Admin().CommitPlan(t.Context(), readPlan(t, n1).Plan))
				await(t, "a chunk is about to be copied", copying.Load)
				for i := range keys {
					obj, err := n1.KV().Delete(t.Context(), testcluster.Bucket, key(i), kv.Options{})
					if err != nil || string(obj.Value) != value {
						t.Fatalf("the delete of key %d returns %.20q, %v", i, obj.Value, err)
					}
					if i >= keys/2 {
						release()
					} else if len(state(n1).Transfers) == 0 {
						t.Fatalf("nothing moves at delete %d", i)
					}
				}
				limit(-1)
				c.AwaitStop(n2)
				c.Settle()
				wantListed(t, testcluster.Bucket, 0, true, c.Nodes()...)
				for i := range keys {
					c.WantGet(testcluster.Key(i), "", c.Named("n3"))
				}
			})
		})
	}
}

// What fallbacks keep for an owner that is down is listed once, also while the owner gets it back.
func TestListsShowWhatFallbacksKeep(t *testing.T) {
	story(t, 3, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Nodes()
		c.Stop(n[2])
		c.Fill(builtKeys, "value")
		wantListed(t, testcluster.Bucket, builtKeys, false, n[1])
		c.Restart(n[2])
		await(t, "all hints are delivered", func() bool {
			held := n[0].Parts().Vnodes.Holding() + n[1].Parts().Vnodes.Holding()
			wantListed(t, testcluster.Bucket, builtKeys, true, c.Nodes()...)
			return held == 0
		})
	})
}

// AT22, AT33, AT34 on three nodes.
func TestThreeReplicasAcceptance(t *testing.T) {
	story(t, 3, node.Config{Buckets: "quorum", Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Nodes()
		_, err := n[0].Admin().SetBucket(t.Context(), "s", wire.BucketChange{Siblings: new(true)})
		c.Must(err)
		put := func(at *node.Node, key, value string, o kv.Options) error {
			return at.KV().Put(t.Context(), "s", []byte(key), []byte(value), o)
		}

		// AT34: two clients that pass on what they read, in turn, at all nodes.
		var seen [2]kv.Object
		for i := range 30 {
			c.Must(put(n[i%3], "turns", fmt.Sprint(i), kv.Options{Context: seen[i%2].Context}))
			obj, err := n[(i+1)%3].KV().Get(t.Context(), "s", []byte("turns"), kv.Options{})
			if seen[1-i%2] = obj; err != nil || len(obj.Siblings) > 2 {
				t.Fatalf("write %d: %d siblings, %v", i, len(obj.Siblings), err)
			}
		}

		// AT33, with a tombstone: a replica that has lost its records writes a key that was deleted.
		for i := range 5 {
			c.Must(put(n[2], "dead", fmt.Sprint(i), kv.Options{W: wire.QuorumAll}))
		}
		_, err = n[2].KV().Delete(t.Context(), "s", []byte("dead"), kv.Options{})
		c.Must(err)
		c.Must(put(c.Restart(n[2]), "dead", "again", kv.Options{}))
		for _, x := range c.Nodes() {
			if obj, err := x.KV().Get(t.Context(), "s", []byte("dead"), kv.Options{}); err != nil || string(obj.Value) != "again" || len(obj.Siblings) > 1 {
				t.Fatalf("%s shows %+v, %v", x.Name(), obj, err)
			}
		}

		// AT22: with one and two replicas down, a request fails or not by the primaries that it asks for.
		for up := wire.Quorum(3); up > 0; up-- {
			for _, q := range []wire.Quorum{1, 2, 3} {
				testcluster.Eventually(t, fmt.Sprintf("pr=%d and pw=%d with %d up", q, q, up), func() error {
					w := put(n[0], "q", "v", kv.Options{W: 1, PW: q})
					_, r := n[0].KV().Get(t.Context(), "s", []byte("turns"), kv.Options{R: 1, PR: q})
					for _, err := range []error{w, r} {
						if met := err == nil; met != (q <= up) || !met && !errors.Is(err, &wire.Error{Code: wire.QuorumNotMet}) {
							return fmt.Errorf("write: %v; read: %v", w, r)
						}
					}
					return nil
				})
			}
			c.Stop(n[up-1])
		}
	})
}
