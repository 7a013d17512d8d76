package failures

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

func awaitRaftLeader(c *testcluster.Cluster, at *node.Node, exists bool) {
	c.AwaitStatus(at, fmt.Sprint("raft has a leader: ", exists), func(s *admin.StatusView) bool {
		return slices.ContainsFunc(s.Members, func(m admin.MemberView) bool { return m.Leader }) == exists
	})
}

// Two of four nodes crash: first two of the three raft voters, then two that are forced out.
func TestExactBucketsWithoutMajorities(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, n3, n4 := c.Node(0), c.Node(1), c.Node(2), c.Join()
		c.Settle()
		owners, keys, cl := ringAt(t, n1).Owners, keyOfEachPartition(t, n1, bucket), c.Client(client.Config{})
		values := make([]string, len(keys))
		serves := func(p int, w client.Quorum) {
			t.Helper()
			c.WantGet(keys[p], values[p], n1)
			values[p] += "x"
			must(t, cl.Put(t.Context(), bucket, []byte(keys[p]), []byte(values[p]), client.WriteOptions{W: w}))
		}
		allServe := func(w client.Quorum) {
			t.Helper()
			for p := range keys {
				serves(p, w)
			}
		}
		allServe(3)

		c.Crash(n2)
		c.Crash(n3)
		awaitRaftLeader(c, n1, false)
		minority := -1 // a partition with one replica left
		for p := range keys {
			if slices.Contains(owners[p], "n1") && slices.Contains(owners[p], "n4") {
				serves(p, 2)
			} else {
				minority = p
			}
		}
		key := []byte(keys[minority])
		if _, err := cl.Get(t.Context(), bucket, key, client.ReadOptions{}); !errors.Is(err, client.ErrQuorum) {
			t.Errorf("a read of one replica: %v", err)
		}
		if _, err := cl.Get(t.Context(), bucket, key, client.ReadOptions{R: 1}); err != nil && !errors.Is(err, client.ErrNotFound) {
			t.Errorf("a read with r=1, which may be old: %v", err)
		}
		if cl.Put(t.Context(), bucket, key, []byte(values[minority]), client.WriteOptions{W: 1, Sloppy: true}) == nil {
			t.Errorf("one of %v takes a write", owners[minority])
		}
		c.Restart(n2)
		c.Restart(n3)
		c.AwaitHealthy()
		allServe(3)

		c.Crash(n3)
		c.Crash(n4)
		for _, name := range []string{"n3", "n4"} {
			testcluster.Eventually(t, "the removal of "+name+" is staged", func() error {
				_, err := n1.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "force-remove", Node: name, Stopped: new(true)})
				return err
			})
		}
		plan, err := n1.Admin().Plan(t.Context())
		if err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), "may lose recent writes") {
			t.Fatalf("the plan hides a possible loss: %q, error %v", plan.Warnings, err)
		}
		must(t, n1.Admin().CommitPlan(t.Context(), plan.Plan))
		allServe(0)
		c.Settle()
		allServe(2)
	})
}

// A replica with a full disk still votes and grants leases. Writes that need it name the cause.
func TestExactBucketWithAFullDisk(t *testing.T) {
	t.Parallel()
	const keys = 32
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, full := c.Node(0), c.Node(1), c.Node(2)
		refuses := func(w wire.Quorum, why string) {
			t.Helper()
			if err := n2.KV().Put(t.Context(), bucket, []byte(testcluster.Key(0)), []byte("v0"), kv.Options{W: w}); err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("a write with w=%v: %v, want %q", w, err, why)
			}
		}
		c.Machine(full).SetDisk(func(d *sim.Disk) { d.Free = 0 })
		awaitCheck(t, full, "disk", false)
		c.Fill(keys, "v")
		refuses(3, "the disk has")
		refused := c.LeaderOf("kv", bucket, testcluster.Key(0))
		c.Crash(n1)
		c.WantFilled(keys, "v", n2)
		if refused == n1 { // a leader learns of a full disk from a refused entry, which then goes into the reserve
			c.Put(testcluster.Key(0), "v0")
		}
		refuses(0, "disk_full")
		c.WantFilled(keys, "v", n2)
		c.Heal()
		awaitCheck(t, full, "disk", true)
		time.Sleep(time.Second)
		c.Fill(keys, "w")
	})
}

// An idle leader learns that its followers have room again, and does not wait for a write to ask them.
func TestIdleLeaderForgetsFullDisks(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		c.Put("k", "1")
		time.Sleep(3 * time.Second)
		leader := c.Leader("k")
		followers := slices.DeleteFunc(c.Nodes(), func(n *node.Node) bool { return n == leader })
		for _, n := range followers {
			c.FillDisk(n)
			awaitCheck(t, n, "disk", false)
		}
		c.Put("k", "2") // goes into their reserve
		time.Sleep(5 * time.Second)
		c.Heal()
		time.Sleep(5 * time.Second)
		for _, n := range followers {
			c.World().SetLink(c.Machine(leader), c.Machine(n), sim.Link{Firewall: true})
		}
		c.Must(followers[0].KV().Put(t.Context(), bucket, []byte("k"), []byte("3"), kv.Options{}))
	})
}
