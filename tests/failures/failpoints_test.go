package failures

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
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
	"github.com/ringcore/ringcore/internal/testkit/workload"
)

// unreached are the failpoints that need a damaged slot or an aborted transfer.
var unreached = []wire.Failpoint{
	wire.RepairNoted, wire.RepairAside, wire.RepairUnmarked, wire.RepairFilling, wire.RepairSalvaged, wire.RepairWhole, wire.RepairEnded,
	wire.LeaderAbort, wire.FSMAbort, wire.FSMAborted, wire.SourceGivingUp, wire.SourceAborted,
}

// trap strikes the first node that passes a failpoint.
type trap struct {
	point  wire.Failpoint
	strike func(*node.Node)
	victim chan *node.Node
}

// At each step of moving or adding a slot, a node crashes, loses power, hangs or gets an error, under load.
// No call to another node fails, no answer is wrong, and each node ends with exactly its own files.
func TestFailureAtEveryStepOfATransfer(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 0, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		var armed atomic.Pointer[trap]
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			c.Join(testcluster.Named(name), func(s *testcluster.Spec) {
				s.Failpoint = func(p wire.Failpoint) error {
					x, n := armed.Load(), c.Named(name)
					if x == nil || x.point != p || n == nil || !armed.CompareAndSwap(x, nil) {
						return nil
					}
					c.Logf("%s fails at %s", name, p)
					x.strike(n)
					x.victim <- n
					return errors.New("failpoint")
				}
			})
		}
		c.Settle()
		c.Fill(100, "v")
		r := rand.New(rand.NewPCG(c.Seed, 0))
		load, changes := startLoad(t, c, 0), 0
		for _, point := range slices.DeleteFunc(wire.Failpoints(), func(p wire.Failpoint) bool { return slices.Contains(unreached, p) }) {
			x := &trap{point, testcluster.Pick(r, []func(*node.Node){c.Crash, c.Kill, c.Pause, func(*node.Node) {}}), make(chan *node.Node, 1)}
			began := load.Mark()
			armed.Store(x)
			req := admin.ChangeRequest{Kind: "set", Node: "n4", Weight: new(3 - changes%2*2), Commit: true}
			fills := strings.HasPrefix(string(point), "fill-") || strings.HasPrefix(string(point), "pull-")
			if fills {
				req = admin.ChangeRequest{Kind: "set", Replicas: new(4), Commit: true}
			} else {
				changes++
			}
			_, err := c.Node(0).Admin().Change(t.Context(), req) // its node may be the victim
			var victim *node.Node
			select {
			case victim = <-x.victim:
			case <-time.After(time.Minute):
				t.Fatalf("no node passes %s; the change ended with %v", point, err)
			}
			time.Sleep(testcluster.Between(r, 10*time.Millisecond, 1500*time.Millisecond))
			c.Heal()
			c.Restart(victim) // after some errors a slot needs that
			c.Settle()
			if fills {
				c.Change(admin.ChangeRequest{Kind: "set", Replicas: new(3)})
				c.Settle()
			}
			c.AwaitHealthy()
			for kind, s := range load.Since(began, workload.NotAt(victim)) {
				if len(s.Errors) > 0 {
					t.Errorf("%s: %s: %s", point, kind, s.FirstError)
				}
			}
		}
		load.Check()
		c.WantFilled(100, "v")
		awaitOwnFiles(t, c, c.Nodes())
	})
}

// awaitOwnFiles waits until each of the nodes, which may have left, has the files of its slots and no others.
func awaitOwnFiles(t *testing.T, c *testcluster.Cluster, nodes []*node.Node) {
	t.Helper()
	for _, n := range nodes {
		var want []string
		for p, owners := range ringAt(t, c.Node(0)).Owners {
			if slices.Contains(owners, n.Name()) {
				want = append(want, fmt.Sprintf("p%04d.bolt", p))
			}
		}
		testcluster.Eventually(t, n.Name()+" has exactly its own files", func() error {
			var got []string
			for _, path := range slices.Concat(vnodeFiles(c, n, "kv/*.*"), vnodeFiles(c, n, "kv/*/*")) {
				got = append(got, filepath.Base(path))
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("%v, want %v", got, want)
			}
			return nil
		})
	}
}
