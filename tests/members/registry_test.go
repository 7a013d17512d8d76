package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
)

const memoKeys = 24

var (
	vnodeKinds = map[string]vnodes.Vnode{"exact": testcluster.Register{}, "leaderless": testcluster.Highest{}}
	noServices = testcluster.Services()
)

// memos is the option for a node that runs the service "memos", with n replicas.
func memos(kind string, n int) testcluster.Option {
	return testcluster.Services(testcluster.Service("memos", n, vnodeKinds[kind]))
}

func writeMemo(t *testing.T, at *node.Node, k int, value string) error {
	_, err := at.Command(t.Context(), "memos", wire.Call{Key: key(k), Body: []byte(value)})
	return err
}

func writeMemos(t *testing.T, at *node.Node, value string) {
	t.Helper()
	for k := range memoKeys {
		testcluster.Eventually(t, "a memo is written", func() error { return writeMemo(t, at, k, value) })
	}
}

// wantMemos repeats reads that fail, and ends the test at a wrong answer. A missing value counts as "0".
func wantMemos(t *testing.T, at *node.Node, want string) {
	t.Helper()
	for k := range memoKeys {
		testcluster.Eventually(t, "a memo is read", func() error {
			got, err := at.Query(t.Context(), "memos", wire.Call{Key: key(k)})
			if err == nil && cmp.Or(string(got), "0") != want {
				t.Fatalf("key %d at %s: %q, want %q", k, at.Name(), got, want)
			}
			return err
		})
	}
}

// wantMemosOutside reads the memos as a backup does through n, and as a Go client that first asks seed.
func wantMemosOutside(t *testing.T, c *testcluster.Cluster, n, seed *node.Node, want string) {
	t.Helper()
	cl := c.Client(client.Config{Addrs: []string{seed.Info().Addr}})
	for k := range memoKeys {
		if got, err := cl.Query(t.Context(), "memos", client.Call{Key: key(k)}); err != nil || string(got) != want {
			t.Fatalf("key %d through the client: %q, %v", k, got, err)
		}
	}
	records := 0
	for p := range n.Parts().Meta.Ring().Q() {
		c.Must(n.Admin().Fold(t.Context(), "memos", p, nil, func([]byte) error { return nil }, func(*wire.Item) error { records++; return nil }))
	}
	if records != memoKeys {
		t.Errorf("a backup has %d records, want %d", records, memoKeys)
	}
}

// removeMemos removes the service through plan and commit, and returns the plan.
func removeMemos(t *testing.T, c *testcluster.Cluster, at *node.Node) admin.PlanView {
	t.Helper()
	testcluster.Eventually(t, "the removal is staged", func() error {
		if res, body := c.Request(at, "POST", "/v1/cluster/remove-service", `{"service":"memos"}`); res.StatusCode != http.StatusOK {
			return errors.New(body)
		}
		return nil
	})
	plan := readPlan(t, at)
	c.Must(at.Admin().CommitPlan(t.Context(), plan.Plan))
	return plan
}

// A rollback to a program without the service, then a join. A cluster with quorum buckets has an older
// metadata version, which it must keep.
func TestNothingMovesWithoutAService(t *testing.T) {
	t.Parallel()
	for _, buckets := range []string{"exact", "quorum"} {
		t.Run(buckets, func(t *testing.T) {
			story(t, 1, node.Config{Replicas: 1, Buckets: buckets}, func(t *testing.T, c *testcluster.Cluster) {
				writeMemos(t, c.Node(0), "1")
				format := state(c.Node(0)).Format
				n1, n2 := c.Restart(c.Node(0), noServices), c.Join(noServices)
				for _, n := range c.Nodes() {
					c.AwaitLevel(n, admin.Unavailable, "service memos is not running on n1, n2", "4 partitions cannot move without that service", "service remove memos")
				}
				testcluster.Eventually(t, "the transfers say why they wait", func() error {
					transfers, err := n2.Admin().Transfers(t.Context())
					return errors.Join(err, testcluster.Mentions(transfers.Change.WaitsFor, "n1, n2 to run service memos"))
				})

				n2 = c.Restart(n2, memos("exact", 1))
				c.AwaitLevel(n2, admin.Unavailable, "service memos is not running on n1")
				n1 = c.Restart(n1, memos("exact", 1))
				c.Settle()
				wantMemos(t, n2, "1")
				c.AwaitHealthy()
				if now := state(n1).Format; now != format {
					t.Errorf("metadata version %d, was %d: no rollback is possible", now, format)
				}
			}, memos("exact", 1))
		})
	}
}

func TestServiceIsAddedAndRolledBackNodeByNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for kind := range vnodeKinds {
		t.Run(kind, func(t *testing.T) {
			story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
				const missing = "service memos is not running on n2, n3"
				n, ctx := c.Nodes(), t.Context()
				n[0] = c.Restart(n[0], memos(kind, 3))
				c.AwaitLevel(n[2], admin.Unavailable, missing)
				c.AwaitError(wire.Unavailable, func() error { return writeMemo(t, n[0], 0, "1") }, missing)
				c.AwaitError(wire.Unavailable, func() error { return writeMemo(t, n[2], 0, "1") }, missing)
				_, err := n[0].Cover(ctx, "memos", nil, dataplane.CoverOptions{}, nil)
				wantCode(t, err, wire.Unavailable, "memos", "n2, n3")
				_, backup := c.Request(n[2], "GET", "/v1/backup", "")
				c.Must(testcluster.Mentions(backup, missing))

				n[1] = c.Restart(n[1], memos(kind, 3))
				writeMemos(t, n[0], "1")
				wantMemos(t, n[1], "1")
				wantMemosOutside(t, c, n[1], n[2], "1")
				c.AwaitLevel(n[0], admin.Degraded, "service memos is not running on n3")
				c.AwaitError(wire.Refused, func() error { _, err := n[2].Admin().Repair(ctx, admin.RepairRequest{}); return err }, "memos", "n3")
				c.AwaitError(wire.Refused, func() error {
					return tryChange(t, n[0], admin.ChangeRequest{Kind: "set", Service: "memos", Replicas: new(1)})
				}, "memos", "n3")

				n[2] = c.Restart(n[2], memos(kind, 3))
				c.AwaitHealthy()
				c.Restart(n[0], noServices)
				wantMemos(t, n[2], "1")
				writeMemos(t, n[1], "2")
				wantMemos(t, n[2], "2")
			})
		})
	}
}

// The second of three nodes starts with the service, and the others hear of that late. Nobody may say meanwhile that
// the service lacks a majority.
func TestServiceThatHasJustStartedIsNotCalledMissing(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]func(ctx context.Context, cl *client.Client, first *node.Node, k []byte) error{
		"client": func(ctx context.Context, cl *client.Client, _ *node.Node, k []byte) error {
			_, err := cl.Query(ctx, "memos", client.Call{Key: k})
			return err
		},
		"backup": func(ctx context.Context, _ *client.Client, first *node.Node, _ []byte) error {
			return first.Admin().Fold(ctx, "memos", 0, nil, func([]byte) error { return nil }, func(*wire.Item) error { return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
				first := c.Restart(c.Node(0), memos("leaderless", 3))
				for _, n := range c.Nodes() {
					c.AwaitLevel(n, admin.Unavailable, "service memos is not running on n2, n3")
				}
				second, without := c.Named("n2"), c.Named("n3")
				if second.Parts().Meta.Leading() {
					second, without = without, second
				}
				k, r := 0, first.Parts().Meta.Ring()
				for !holds(r, r.Locate("", key(k)), 1, without) {
					k++
				}
				cl := c.Client(client.Config{Addrs: []string{without.Info().Addr}})
				for _, n := range c.Others(second) {
					c.SetLink(second, n, sim.Link{Delay: 10 * time.Millisecond})
				}
				c.Restart(second, memos("leaderless", 3))
				c.Must(read(t.Context(), cl, first, key(k)))
			})
		})
	}
}

func TestLeaveWaitsUntilAServiceIsRemoved(t *testing.T) {
	story(t, 2, node.Config{Replicas: 2}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Node(1)
		writeMemos(t, n1, "1")
		remove := func() error {
			return tryChange(t, n1, admin.ChangeRequest{Kind: "remove-service", Service: "memos", Commit: true})
		}
		n1 = c.Restart(n1, noServices)
		c.AwaitError(wire.Refused, remove, "still running on n2")
		n2 = c.Restart(n2, noServices)
		c.AwaitLevel(n1, admin.Unavailable, "service memos is not running on n1, n2")
		c.AwaitError(wire.DataLoss, remove, "service memos")

		hash := stage(t, n1, admin.ChangeRequest{Kind: "leave", Node: "n2"})
		c.Must(testcluster.Mentions(readPlan(t, n1).Warnings, "service memos is not running on n1, n2", "transfers wait"))
		c.Must(n1.Admin().CommitPlan(t.Context(), hash))
		c.AwaitLevel(n1, admin.Unavailable, "cannot move without that service; its leave waits for that")

		await(t, "n1 reaches n2", func() bool { return n1.Parts().Answers(t.Context(), n2.Info().ID) })
		plan := removeMemos(t, c, n1)
		if err := testcluster.Mentions(plan.Warnings, "DATA LOSS", "service memos", fmt.Sprint(memoKeys, " records")); err != nil || !plan.LosesData {
			t.Errorf("loses data: %t; %v", plan.LosesData, err)
		}
		c.AwaitStop(n2)
		c.AwaitHealthy()
	}, memos("leaderless", 1))
}

// n3 is down during the removal, and returns with the old data and the old program after the name is in use again.
func TestRemovedServiceStartsEmpty(t *testing.T) {
	t.Parallel()
	for kind := range vnodeKinds {
		t.Run(kind, func(t *testing.T) {
			story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
				n, id := c.Nodes(), state(c.Node(0)).ClusterID
				hasFiles := func(x *node.Node) bool {
					_, err := os.Stat(filepath.Join(clusterDir(c, x, id), "vnodes", "memos"))
					return err == nil
				}
				writeMemos(t, n[0], "9")
				c.AwaitRecords("memos", 3*memoKeys)
				n[0], n[1] = c.Restart(n[0], noServices), c.Restart(n[1], noServices)
				c.AwaitLevel(n[0], admin.Unavailable, "service memos is not running on n1, n2")
				if !hasFiles(n[0]) {
					t.Fatal("no files before the removal")
				}
				c.Stop(n[2])
				removeMemos(t, c, n[0])
				await(t, "the data is deleted", func() bool { return !hasFiles(n[0]) && !hasFiles(n[1]) })
				testcluster.Eventually(t, "the removal waits for n3", func() error {
					_, list := c.Request(n[1], "GET", "/v1/services", "")
					return testcluster.Mentions(strings.Join(strings.Fields(list), ""), `"waiting_for":["n3"]`, `"removed":true`)
				})

				n[0], n[1] = c.Restart(n[0], memos(kind, 3)), c.Restart(n[1], memos(kind, 3))
				wantMemos(t, n[0], "0")
				testcluster.Eventually(t, "a new memo is written", func() error { return writeMemo(t, n[1], memoKeys, "1") })
				n[2] = c.Restart(n[2])
				c.AwaitHealthy()
				c.AwaitRecords("memos", 3)
				wantMemos(t, n[2], "0")
			}, memos(kind, 3))
		})
	}
}

// With one replica, the hints are the only copy of what was written while the owner was down.
func TestOwnerWaitsForHintsOfAServiceThatIsNotRunning(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Nodes()
		writeMemos(t, n[0], "1")
		k, r := 0, n[0].Parts().Meta.Ring()
		for !holds(r, r.Locate("", key(k)), 1, n[2]) {
			k++
		}
		c.Stop(n[2])
		writeMemos(t, n[0], "2")
		c.Restart(n[0], noServices)
		c.Restart(n[1], noServices)
		owner := c.Restart(n[2])
		c.AwaitError(wire.Unavailable, func() error {
			got, err := owner.Query(t.Context(), "memos", wire.Call{Key: key(k)})
			if err == nil {
				t.Fatalf("the owner answers %q without its hints", got)
			}
			return err
		}, "has taken writes", "memos")
		c.Restart(n[0], memos("leaderless", 1))
		c.Restart(n[1], memos("leaderless", 1))
		wantMemos(t, owner, "2")
	}, memos("leaderless", 1))
}

func TestForcedRemovalCountsAServiceThatIsNotRunning(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1 := c.Restart(c.Node(0), noServices)
		c.Stop(c.Named("n3"))
		c.AwaitError(wire.DataLoss, func() error {
			err := tryChange(t, n1, admin.ChangeRequest{Kind: "force-remove", Node: "n3", Stopped: new(true), Commit: true})
			if err == nil {
				t.Fatal("the only copies are removed without a warning")
			}
			return err
		}, "service memos")
	}, memos("exact", 1))
}

func TestJoinKeepsTheDataOfAServiceThatIsNotRunning(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		writeMemos(t, c.Node(0), "1")
		n1, other := c.Restart(c.Node(0), noServices), c.Join(testcluster.Alone, noServices)
		c.WantError(n1.Join(t.Context(), other.Info().Addr, false), fmt.Sprint("holds ", memoKeys, " records"))
	}, memos("leaderless", 1))
}

func TestServicesOfAnOlderMemberAreKnown(t *testing.T) {
	story(t, 0, node.Config{Replicas: 1, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		n1 := c.Join(memos("exact", 1), func(s *testcluster.Spec) { s.Undeclared = true })
		writeMemos(t, n1, "1")
		n2 := c.Join()
		c.AwaitLevel(n2, admin.Degraded, "service memos is not running on n2")
		both := testcluster.Services(testcluster.Service("memos", 1, testcluster.Register{}), testcluster.Service("notes", 1, testcluster.Highest{}))
		n2 = c.Restart(n2, both)
		c.AwaitLevel(n2, admin.Unavailable, "service notes is not running on n1")
		c.Restart(n1, both)
		c.Settle()
		wantMemos(t, n2, "1")
		c.AwaitLevel(n2, admin.Healthy)
	})
}

// A rolling update waits for the readiness of the first node that has the new service. With memory storage
// its slots wait for the other replicas, which do not run the service yet. It stays ready when they do.
func TestFirstNodeWithANewServiceGetsReady(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 3, node.Config{Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
		var updated []*node.Node
		for _, n := range c.Nodes() {
			n = c.Restart(n, memos("exact", 3))
			testcluster.Eventually(t, n.Name()+" is ready", func() error {
				for _, earlier := range updated {
					c.Must(readiness(earlier))
				}
				return readiness(n)
			})
			updated = append(updated, n)
		}
		writeMemos(t, c.Node(0), "1")
	})
}

// In an older metadata version the count is not in the ring's policy.
func TestReplicasStayForAServiceThatIsNotRunning(t *testing.T) {
	story(t, 1, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Restart(c.Node(0), noServices)
		c.WantError(tryChange(t, n, admin.ChangeRequest{Kind: "set", Replicas: new(1)}), "service memos is registered with 3 replicas")
	}, memos("exact", 3))
}
