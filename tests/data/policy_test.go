package data

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func TestBucketChangesModeUnderLoad(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
		nodes := c.Nodes()
		advance := keepCalling(t, 16, 25*time.Millisecond, func(ctx context.Context, caller, i int) error {
			key, value := testcluster.Key(caller), strconv.Itoa(i)
			if err := nodes[i%3].KV().Put(ctx, "default", []byte(key), []byte(value), kv.Options{}); err != nil {
				return err
			}
			return hasValues(ctx, nodes[(i+1)%3], "default", key, kv.Options{}, value)
		})
		advance()
		if st := nodes[0].Parts().Meta.State(); st.Format >= metadata.PolicyVersion || nodes[0].Capability("exact") != 0 {
			t.Errorf("rollback ended before the first exact bucket: format %d, in use %v", st.Format, st.Used)
		}
		for i := range 5 {
			if i == 3 { // the last changes meet open transfers
				c.Join()
			}
			setBucket(t, nodes[i%3], "default", exact(i%2 == 0))
			advance()
		}
		c.Settle()
		awaitConverted(t, c)
		advance()
	})
}

// Each key is written on one replica and every other key deleted on another, so most leaders lack something.
func TestExactBucketStartsWithTheWritesOfAllReplicas(t *testing.T) {
	simulate(t, 3, node.Config{Buckets: "quorum", CompareEvery: -1}, func(t *testing.T, c *cluster) {
		const keys = 48
		runOnlyAt := func(n *node.Node, k int, cmd codec.Command) {
			call := wire.Call{Bucket: "default", Key: []byte(testcluster.Key(k)), Body: codec.AppendCommand(nil, &cmd)}
			dispatch(t, n, codec.Service, n.Locate(call.Bucket, call.Key), &wire.Request{Op: wire.OpCommand, Call: call})()
		}
		for k := range keys {
			runOnlyAt(c.Node(k%3), k, codec.Command{Op: codec.OpPut, Value: []byte("v")})
		}
		time.Sleep(time.Second) // the deletes are newer
		for k := 0; k < keys; k += 2 {
			runOnlyAt(c.Node((k+1)%3), k, codec.Command{Op: codec.OpDelete})
		}
		beginConversion(t, c.Node(0), "default", true)
		for k := range keys {
			c.WantGet(testcluster.Key(k), []string{"", "v"}[k%2], c.Node(0))
		}
	})
}

func TestBucketChangesModeWithAReplicaAway(t *testing.T) {
	simulate(t, 3, node.Config{CompareEvery: -1}, func(t *testing.T, c *cluster) {
		n1, _, n3 := three(c)
		c.Fill(24, "2/")
		c.Stop(n3)
		c.Fill(16, "1/")
		setBucket(t, n1, "default", exact(false))
		c.Fill(8, "0/")
		if _, err := n1.Admin().SetBucket(t.Context(), "default", exact(true)); !strings.Contains(fmt.Sprint(err), "cannot be reached") {
			t.Fatalf("to exact with a member down: %v", err)
		}
		beginConversion(t, n1, "default", true) // as if n3 had died right after that check
		want := func(n *node.Node, o kv.Options) {
			testcluster.ForEach(t, 24, func(k int) error {
				return hasValues(t.Context(), n, "default", testcluster.Key(k), o, fmt.Sprintf("%d/%d", k/8, k))
			})
		}
		want(n1, kv.Options{})
		n3 = c.Restart(n3)
		awaitConverted(t, c)
		want(n3, ownCopy)
	})
}

func TestReplicasChangeWhileAServiceServes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, x := range map[string]struct {
		services []vnodes.Service
		changed  string // empty: the cluster's count
		counts   []int
	}{
		"exact":      {service(1, sequence{}), "s", []int{3, 1, 3, 2}},
		"leaderless": {service(1, testcluster.Highest{}), "s", []int{3, 1, 3, 2}},
		"cluster":    {service(0, sequence{}), "", []int{1, 3}},
	} {
		subStory(t, name, 3, node.Config{Services: x.services}, func(t *testing.T, c *cluster) {
			round := func(ctx context.Context, k, i int) error {
				key, want := []byte(testcluster.Key(k)), strconv.Itoa(i)
				if _, err := c.Node(i%3).Command(ctx, "s", wire.Call{Key: key, Body: []byte(want)}); err != nil {
					return err
				}
				got, err := c.Node((i+1)%3).Query(ctx, "s", wire.Call{Key: key})
				if err == nil && string(got) != want {
					err = fmt.Errorf("read %s", got)
				}
				return err
			}
			testcluster.ForEach(t, 16, func(k int) error { return round(t.Context(), 16+k, 1) }) // these reach new replicas only by a fill
			advance := keepCalling(t, 16, 25*time.Millisecond, round)
			advance()
			for _, n := range x.counts {
				c.Change(admin.ChangeRequest{Kind: "set", Service: x.changed, Replicas: &n})
				c.Settle()
				advance()
				c.AwaitRecords("s", 32*n)
			}
		})
	}
}

// The old owners of some slots still have their copies. They delete those only when the replicas confirm that they serve,
// which one that is about to be given up does not.
func TestReplicasFallRightAfterAJoin(t *testing.T) {
	t.Parallel()
	const keys = 32
	for mode, services := range map[string][]vnodes.Service{"exact": service(3, sequence{}), "leaderless": service(3, testcluster.Highest{})} {
		for _, replicas := range []int{1, 2} {
			subStory(t, fmt.Sprint(mode, " to ", replicas), 3, node.Config{Services: services}, func(t *testing.T, c *cluster) {
				writeOnes(t, c, keys)
				var confirms atomic.Bool
				c.Join(func(s *testcluster.Spec) {
					s.Failpoint = func(p wire.Failpoint) error {
						if p == wire.TargetConfirming && !confirms.Load() {
							return errors.New("not yet")
						}
						return nil
					}
				})
				c.Settle()
				c.Change(admin.ChangeRequest{Kind: "set", Service: "s", Replicas: &replicas})
				confirms.Store(true)
				c.Settle()
				c.AwaitRecords("s", keys*replicas)
				wantOnes(t, c, keys)
			})
		}
	}
}

// If only one replica stays, its damaged slots must be rebuilt while the others still count.
func TestReplicasFallToADamagedOne(t *testing.T) {
	t.Parallel()
	const keys = 32
	for name, damage := range map[string]func(string) error{"garbled": garble, "deleted": os.Remove} {
		for _, replicas := range []int{1, 2} {
			subStory(t, fmt.Sprint(name, " to ", replicas), 3, node.Config{Services: service(3, sequence{})}, func(t *testing.T, c *cluster) {
				writeOnes(t, c, keys)
				damaged := c.Node(1)
				c.AwaitApplied(damaged)
				c.Stop(damaged)
				harm(t, c.Dir(damaged), "s/p*.bolt", damage)
				c.Restart(damaged)
				c.Change(admin.ChangeRequest{Kind: "set", Service: "s", Replicas: &replicas})
				c.Settle()
				c.AwaitRecords("s", keys*replicas)
				wantOnes(t, c, keys)
			})
		}
	}
}

// writeOnes writes "1" to so many keys of the service "s".
func writeOnes(t *testing.T, c *cluster, keys int) {
	testcluster.ForEach(t, keys, func(k int) error {
		_, err := c.Node(0).Command(t.Context(), "s", wire.Call{Key: []byte(testcluster.Key(k)), Body: []byte("1")})
		return err
	})
}

// wantOnes reads what writeOnes has written, through all nodes in turn.
func wantOnes(t *testing.T, c *cluster, keys int) {
	nodes := c.Nodes()
	testcluster.ForEach(t, keys, func(k int) error {
		got, err := nodes[k%len(nodes)].Query(t.Context(), "s", wire.Call{Key: []byte(testcluster.Key(k))})
		if err == nil && string(got) != "1" {
			err = fmt.Errorf("read %q", got)
		}
		return err
	})
}

// The only copy of a write is a hint, which reaches the owner after the new slots have asked for its records.
func TestNewReplicasGetTheHintsOfTheOnlyOne(t *testing.T) {
	simulate(t, 3, node.Config{CompareEvery: -1, Services: service(1, testcluster.Highest{})}, func(t *testing.T, c *cluster) {
		const keys = 32
		n1, _, n3 := three(c)
		owned := ring.Shares(n1.Parts().Meta.Ring())[n3.Info().ID].Owned
		c.Stop(n3)
		testcluster.ForEach(t, keys, func(k int) error {
			_, err := n1.Command(t.Context(), "s", wire.Call{Key: fmt.Append(nil, k), Body: []byte("1")})
			return err
		})
		var pulls atomic.Int32
		c.FillDisk(n3) // it takes no hints
		c.Restart(n3, func(s *testcluster.Spec) {
			s.Failpoint = func(p wire.Failpoint) error {
				if p == wire.PullAsked {
					pulls.Add(1)
				}
				return nil
			}
		})
		c.Change(admin.ChangeRequest{Kind: "set", Service: "s", Replicas: new(3)})
		await(t, "the new slots of the others ask", func() (any, bool) { return pulls.Load(), int(pulls.Load()) >= 8+owned })
		c.Heal()
		c.Settle()
		for _, n := range c.Nodes() {
			if have := records("s", n); have != keys {
				t.Errorf("%s has %d of %d records", n.Name(), have, keys)
			}
		}
	})
}

// ownCluster starts a cluster of one node, whose buckets have the given mode.
func ownCluster(c *cluster, mode string) *node.Node {
	return c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Buckets = mode })
}

func TestRestoreBetweenClustersWithAndWithoutHashTags(t *testing.T) {
	simulate(t, 0, node.Config{}, func(t *testing.T, c *cluster) {
		var from *node.Node
		for _, mode := range []string{"quorum", "exact", "quorum"} {
			n := ownCluster(c, mode)
			for p := ring.Partition(0); from != nil && p < 8; p++ {
				noError(t, backUp(t, from, p)(n))
			}
			partitions := make(map[ring.Partition]bool)
			for k := range 20 {
				key := fmt.Sprint("{user}", k)
				if from == nil {
					c.PutAt(n, key, key)
				}
				c.WantGet(key, key, n)
				partitions[n.Locate("default", []byte(key))] = true
			}
			if (len(partitions) == 1) != (mode == "exact") {
				t.Errorf("%s: one tag lies in %d partitions", mode, len(partitions))
			}
			from = n
		}
	})
}

func TestHashesAreNotRestoredWhileOldNodesMayJoin(t *testing.T) {
	simulate(t, 0, node.Config{}, func(t *testing.T, c *cluster) {
		from, to := ownCluster(c, "exact"), ownCluster(c, "quorum")
		c.RESP(from).Want("1", "hset", "k", "f", "v")
		p := from.Locate("default", []byte("k"))
		wantErr(t, backUp(t, from, p)(to), client.ErrRefused)
		setBucket(t, to, "default", exact(true))
		noError(t, backUp(t, from, p)(to))
		c.WantGet("k", `{"f":"v"}`, to)
	})
}
