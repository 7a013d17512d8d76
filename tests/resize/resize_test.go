package resize

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Callers of every kind, at every door, see nothing of a resize but a short wait. Timers and messages run once.
func TestResizeUnderLoad(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, x := range map[string]struct {
		nodes int
		cfg   node.Config
		opts  []testcluster.Option
	}{
		"three replicas": {4, node.Config{}, nil},
		"one replica":    {2, node.Config{Replicas: 1}, nil},
		"memory and TLS": {2, node.Config{Storage: "memory"}, []testcluster.Option{testcluster.Secure}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x.cfg.Services = withStations(0, workload.Services()...)
			simulate(t, x.nodes, x.cfg, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
				c.Fill(100, "v")
				h.set(func(*node.Node, wire.Failpoint) error { // each step takes a while, as with much data
					time.Sleep(50 * time.Millisecond)
					return nil
				})
				load, checkStations := workload.Start(t, c, workload.Options{Seed: 4*c.Seed + 2, Pause: 200 * time.Millisecond}), kickStations(t, c, 40*time.Millisecond)
				c.Resize(16)
				time.Sleep(500 * time.Millisecond)
				wantServed(t, load.Since(0), longestPause)
				checkStations()
				load.Check()
				if x.cfg.Storage != "memory" {
					awaitOnly(t, c, "vnodes-16")
					nodes := c.Nodes()
					for _, n := range nodes {
						c.Kill(n)
					}
					c.Recover(nodes...)
					c.Settle()
				}
				c.WantFilled(100, "v", c.Node(0))
			}, x.opts...)
		})
	}
}

// On a slow disk no pass over the tails gets short. The time of the copying is not taken for a pause of the node.
func TestResizeOnASlowDisk(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		c.Machine(c.Node(0)).SetDisk(func(d *sim.Disk) { d.CommitTime = 50 * time.Millisecond })
		load := workload.Start(t, c, workload.Options{Seed: c.Seed, Kinds: []workload.Kind{workload.ExactRegisters}, Pause: 50 * time.Millisecond})
		time.Sleep(time.Second)
		began := time.Now()
		if c.Resize(16); time.Since(began) > 3*time.Second {
			t.Errorf("it took %v", time.Since(began))
		}
		wantServed(t, load.Since(0), longestPause)
	}, func(s *testcluster.Spec) { s.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	if !strings.Contains(log.String(), "ring resized") || strings.Contains(log.String(), "did not run") {
		t.Errorf("it logs:\n%s", &log)
	}
}

// What is written or deleted between the last two passes of the tails is in the children. A lone node would have
// collected the tombstones by then.
func TestLastWritesReachTheChildren(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		simulate(t, 1, node.Config{Replicas: replicas}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
			c.Fill(40, "old")
			n := c.Node(0)
			h.set(func(_ *node.Node, p wire.Failpoint) error {
				switch p {
				case wire.ResizeCopied:
					for i := 20; i < 40; i++ {
						_, err := n.KV().Delete(t.Context(), testcluster.Bucket, []byte(testcluster.Key(i)), kv.Options{})
						c.Must(err)
					}
					time.Sleep(70 * time.Second) // until they are flushed
				case wire.ResizeDrained:
					c.Fill(20, "new")
				}
				return nil
			})
			c.BeginResize(16)
			time.Sleep(70 * time.Second)
			c.AwaitResize(16)
			c.WantFilled(20, "new")
			for i := 20; i < 40; i++ {
				c.WantGet(testcluster.Key(i), "")
			}
		})
	}
}

// An operator adds a node and partitions in one plan, and reads what that costs and how it goes.
func TestResizeThroughThePlan(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(200, "v")
		n1 := c.Node(0)
		c.StageJoin(n1)
		if res, body := c.Request(n1, http.MethodPost, "/v1/cluster/set", `{"partitions":32}`, "Content-Type", "application/json"); res.StatusCode != http.StatusOK {
			t.Fatal(res.Status, body)
		}
		plan, err := n1.Admin().Plan(t.Context())
		c.Must(err)
		if r := plan.Resize; r == nil || r.From != 8 || r.To != 32 || r.PauseMS == 0 || len(r.Members) != 3 || *r.Members[0].Bytes < 200 || *r.Members[0].Room == 0 {
			t.Fatalf("the plan's resize: %+v", r)
		}
		for _, m := range plan.Members {
			if m.Then.Slots != 24 {
				t.Errorf("%s is to have %d slots, want 24", m.Name, m.Then.Slots)
			}
		}

		proceed := make(chan struct{})
		h.once(wire.ResizeCopied, anyNode, func(*node.Node) error { <-proceed; return nil })
		c.Must(n1.Admin().CommitPlan(t.Context(), plan.Plan))
		c.AwaitStatus(n1, "all is copied", func(s *admin.StatusView) bool {
			r := s.Transfers.Resize
			return s.Healthy && len(s.Transfers.Active) == 0 && r != nil && r.About == "from 8 to 32 partitions: copying, 100% copied"
		})
		awaitEvent(t, c, n1, "a resize from 8 to 32 partitions has begun")
		close(proceed)
		c.AwaitResize(32)
		c.Settle()
		awaitEvent(t, c, n1, "the ring was resized from 8 to 32 partitions")
		s := c.AwaitStatus(n1, "it is done", func(s *admin.StatusView) bool { return s.Healthy && s.Transfers.Resize == nil })
		if s.Partitions != 32 || s.Members[3].Slots != 24 || s.Outgrown != "" {
			t.Errorf("%+v", s)
		}
		c.WantFilled(200, "v")
		c.AwaitRecords("kv", 3*200)
	})
}

func awaitEvent(t *testing.T, c *testcluster.Cluster, n *node.Node, words ...string) {
	t.Helper()
	testcluster.Eventually(t, "the event", func() error {
		_, body := c.Request(n, http.MethodGet, "/v1/cluster/events", "")
		return testcluster.Mentions(body, words...)
	})
}

func TestStatusSuggestsAResize(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		c.AwaitStatus(c.Node(0), "no advice while all have everything", func(s *admin.StatusView) bool { return s.Outgrown == "" })
		c.Join()
		c.AwaitStatus(c.Node(0), "the advice", func(s *admin.StatusView) bool {
			return s.Outgrown == "8 partitions are too few to load 4 members evenly: ringcore cluster set partitions 64"
		})
	})
}

// A resize that is cancelled in any phase leaves nothing behind, and the next one works.
func TestCancel(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	simulate(t, 3, node.Config{Services: withStations(0)}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(50, "v")
		load, checkStations := startLoad(t, c, 80*time.Millisecond), kickStations(t, c, 100*time.Millisecond)
		for _, point := range []wire.Failpoint{wire.ResizeChunk, wire.ResizeDrained, wire.ResizePaused, wire.ResizeSealed} {
			time.Sleep(400 * time.Millisecond)
			cancelled := h.once(point, anyNode, func(n *node.Node) error {
				_, err := n.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "set", Partitions: new(8), Commit: true})
				return err
			})
			c.BeginResize(16)
			receive(t, cancelled, point)
			c.Settle()
			awaitOnly(t, c, "vnodes")
			if s, err := c.Node(0).Admin().Status(t.Context()); err != nil || s.Partitions != 8 || len(s.Warnings) > 0 {
				t.Fatalf("after a cancel at %s: %d partitions, %q, %v", point, s.Partitions, s.Warnings, err)
			}
		}
		c.Resize(16)
		wantServed(t, load.Since(0), longestPause)
		checkStations()
		load.Check()
		c.WantFilled(50, "v")
	})
}

func startLoad(t *testing.T, c *testcluster.Cluster, pause time.Duration) *workload.Load {
	t.Helper()
	return workload.Start(t, c, workload.Options{
		Pause: pause, Kinds: []workload.Kind{workload.Counters, workload.Lists, workload.QuorumRegisters},
	})
}
