package resize

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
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

var errFailpoint = errors.New("failpoint")

// At each step of a resize a node, the raft leader or every node crashes or loses power, under load. The resize ends
// when they are back, and no answer is wrong. The seed chooses who fails at a step; make soak tries all.
func TestCrashAtEveryStep(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	first, soak := testenv.Rand(t).IntN(3), testenv.Soaking()
	for kind, name := range []string{"follower", "leader", "all"} {
		pick := []func(*node.Node) bool{follows, leads, anyNode}[kind]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, 3, node.Config{Services: withStations(0)}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
				c.Fill(50, "v")
				r, q := rand.New(rand.NewPCG(c.Seed, 0)), 8
				load, checkStations := startLoad(t, c, 300*time.Millisecond), kickStations(t, c, 200*time.Millisecond)
				time.Sleep(time.Second)
				var victims []*node.Node
				for i, point := range wire.ResizeFailpoints() {
					if !soak && (first+i)%3 != kind {
						continue
					}
					if point == wire.ResizeCopied { // the victim may have passed it already
						c.BeginResize(q)
					}
					all, strike := c.Nodes(), testcluster.Pick(r, []func(*node.Node){c.Crash, c.Kill})
					struck := h.once(point, pick, func(n *node.Node) error {
						c.Logf("%s is at %s", n.Name(), point)
						if victims = []*node.Node{n}; name == "all" {
							victims = all
						}
						for _, n := range victims {
							strike(n)
						}
						return errFailpoint
					})
					_, err := all[0].Admin().Change(t.Context(), admin.ChangeRequest{Kind: "set", Partitions: new(2 * q), Commit: true}) // its node may be a victim
					receive(t, struck, []any{point, err})
					time.Sleep(testcluster.Between(r, 10*time.Millisecond, 2*time.Second))
					h.set(func(_ *node.Node, at wire.Failpoint) error { // no ballot begins before the next hook is set
						if at == wire.ResizeCopied {
							return errFailpoint
						}
						return nil
					})
					c.Recover(victims...)
					c.AwaitHealthy()
					q = awaitCopying(t, c)
				}
				h.set(func(*node.Node, wire.Failpoint) error { return nil })
				c.Settle()
				if q = c.Node(0).Parts().Meta.Ring().Q(); q == 8 {
					t.Error("the ring was not resized")
				}
				c.AwaitResize(q)
				checkStations()
				load.Check()
				c.WantFilled(50, "v")
				awaitOnly(t, c, fmt.Sprint("vnodes-", q))
			})
		})
	}
}

// awaitCopying waits until all nodes serve the same ring, and no ballot of a resize is under way. It returns its size.
func awaitCopying(t *testing.T, c *testcluster.Cluster) (q int) {
	t.Helper()
	testcluster.Eventually(t, "the ballot has ended", func() error {
		q = c.Node(0).Parts().Meta.Ring().Q()
		for _, n := range c.Nodes() {
			st := n.Parts().Meta.State()
			if r := n.Parts().Vnodes.Ring(); r.Q() != q || r.Policy.Split.Phase > ring.Copying || st.Resize == nil && !st.Settled() {
				return errors.New(n.Name() + " is not there yet")
			}
		}
		return nil
	})
	return q
}

// A node is disconnected between its seal and the switch. It serves nothing old, and the others serve without it.
func TestNodeLearnsTheSwitchLate(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(50, "old")
		late := c.Nodes()[0]
		if leads(late) {
			late = c.Nodes()[1]
		}
		isolated := make(chan struct{})
		h.set(func(n *node.Node, p wire.Failpoint) error {
			if n == late && p == wire.ResizeReported {
				c.Isolate(late)
				close(isolated)
			} else if n != late && p == wire.ResizeSealed {
				<-isolated
			}
			return nil
		})
		c.BeginResize(16)
		<-isolated
		others := c.Others(late)
		testcluster.Eventually(t, "the others switch", func() error { return testcluster.Mentions(others[1].Parts().Vnodes.Ring().Q(), "16") })
		for i := range 50 {
			c.PutAt(others[0], testcluster.Key(i), fmt.Sprint("new", i))
		}
		_, err := late.KV().Get(t.Context(), testcluster.Bucket, []byte(testcluster.Key(0)), kv.Options{R: 1})
		c.WantError(err, "resized")
		c.Heal()
		c.WantFilled(50, "new", late)
		awaitOnly(t, c, "vnodes-16")
	})
}

// The reply to a command is lost before the switch. Its retry afterwards gets that reply, and does not run.
func TestRetryAcrossTheSwitch(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{Services: withStations(0)}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		time.Sleep(5 * time.Second)
		began, kick := time.Now(), wire.Call{ID: 7, Key: []byte("0"), Body: []byte("kick 1")}
		_, err := c.Node(0).Command(t.Context(), "stations", kick)
		c.Must(err)
		c.BeginResize(32)
		c.AwaitResize(32)
		kick.Age = time.Since(began)
		_, err = c.Node(1).Command(t.Context(), "stations", kick)
		c.Must(err)
		if value, err := c.Node(2).Query(t.Context(), "stations", wire.Call{Key: kick.Key}); err != nil || readTally(value).kicks != 1 {
			t.Errorf("%+v, %v", readTally(value), err)
		}
	})
}

// A member hangs in the pause. The others give the ballot up, and serve until it is back.
func TestHungMemberEndsThePause(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		load := workload.Start(t, c, workload.Options{Kinds: []workload.Kind{workload.Counters, workload.QuorumRegisters}})
		hung := h.once(wire.ResizePaused, follows, func(n *node.Node) error { c.Pause(n); return nil })
		c.BeginResize(16)
		victim := receive(t, hung, wire.ResizePaused)
		s := c.AwaitStatus(c.Others(victim)[0], "the ballot is given up", func(s *admin.StatusView) bool { return s.Transfers.Resize.Tries == 1 })
		c.Must(testcluster.Mentions(*s.Transfers.Resize, victim.Name()+` did not finish the phase "paused" in time`, victim.Name()+" does not answer"))
		time.Sleep(2 * time.Second)
		wantServed(t, load.Since(0, workload.NotAt(victim)), 2500*time.Millisecond)
		c.Heal()
		c.AwaitResize(16)
		load.Check()
	})
}

// A member hangs when the others have promised, so none of them may abandon the ballot. They have raft end it.
func TestHungMemberEndsTheSeal(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		hung := h.once(wire.ResizeSealed, follows, func(n *node.Node) error {
			c.Pause(n)
			time.Sleep(time.Minute)
			return nil
		})
		c.BeginResize(16)
		time.Sleep(3 * time.Second)
		n := c.Nodes()[slices.IndexFunc(c.Nodes(), leads)]
		if r := n.Parts().Meta.State().Resize; r.Tries != 1 || !strings.Contains(r.Why, `did not finish the phase "sealed" in time`) {
			t.Errorf("the resize is %+v", r)
		}
		c.PutAt(n, "k", "v")
		receive(t, hung, wire.ResizeSealed)
		c.Heal()
		c.AwaitResize(16)
	})
}

// Raft commits nothing once the nodes quiesce. They end that by themselves, so transactions go on.
func TestQuiescingEndsWithoutRaft(t *testing.T) {
	t.Parallel()
	var stalled atomic.Bool
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		quiescent := h.once(wire.ResizeDrained, anyNode, func(*node.Node) error { stalled.Store(true); return nil })
		c.BeginResize(16)
		n := receive(t, quiescent, wire.ResizeDrained)
		c.RESP(n).Want("OK", "MSET", "a", 1, "b", 2, "c", 3, "d", 4)
		stalled.Store(false)
		c.AwaitResize(16)
	}, stallable(&stalled))
}

// A disk that runs low while the records are copied cancels the resize, before any write is refused.
func TestFullDiskCancels(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(50, "v")
		for _, free := range []int64{sim.DiskSize / 20, 0} {
			filled := h.once(wire.ResizeChunk, follows, func(n *node.Node) error {
				c.Machine(n).SetDisk(func(d *sim.Disk) { d.Free = free })
				if free > 0 {
					time.Sleep(3 * time.Second) // until it has looked
				}
				return nil
			})
			c.BeginResize(16)
			full := receive(t, filled, wire.ResizeChunk)
			c.AwaitStatus(c.Node(0), "it is cancelled", func(s *admin.StatusView) bool {
				return s.Transfers.Resize == nil && testcluster.Mentions(s.Warnings, "the last resize was cancelled: "+full.Name()) == nil
			})
			c.Put("k", "1")
			c.Heal()
			awaitOnly(t, c, "vnodes")
			time.Sleep(3 * time.Second)
		}
		c.Resize(16)
		c.WantFilled(50, "v")
	})
}

// A member that is lost for good holds a resize up. Its removal cancels that.
func TestForcedRemovalCancels(t *testing.T) {
	t.Parallel()
	simulate(t, 4, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(50, "v")
		killed := h.once(wire.ResizeChunk, follows, func(n *node.Node) error { c.Kill(n); return errFailpoint })
		c.BeginResize(16)
		lost := receive(t, killed, wire.ResizeChunk)
		c.AwaitLevel(c.Node(0), admin.Degraded, lost.Name())
		c.Change(admin.ChangeRequest{Kind: "force-remove", Node: lost.Name(), Stopped: new(true)})
		awaitEvent(t, c, c.Node(0), "the resize was cancelled: a member was removed by force")
		c.Settle()
		awaitOnly(t, c, "vnodes")
		c.Resize(16)
		c.WantFilled(50, "v")
	})
}

// The voters are lost when all have promised. The survivor says why it serves nothing, and its recovery cancels the resize.
func TestRecoveryInThePause(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(50, "v")
		survivor, sealed := c.Node(2), make(chan *node.Node, 3)
		lost := c.Others(survivor)
		h.set(func(n *node.Node, p wire.Failpoint) error {
			if p == wire.ResizePromised {
				sealed <- n
				time.Sleep(time.Second) // none reports
			}
			return nil
		})
		c.BeginResize(16)
		for range 3 {
			receive(t, sealed, wire.ResizePromised)
		}
		c.Kill(lost[0])
		c.Kill(lost[1])
		c.AwaitLevel(survivor, admin.Unavailable, "requests wait for the switch to 16 partitions")
		c.Stop(survivor)
		_, err := node.Recover(t.Context(), node.Env{Network: c.Network()}, c.Dir(survivor), true, false)
		c.Must(err)
		c.Recover(append([]*node.Node{survivor}, lost...)...)
		c.AwaitHealthy()
		awaitOnly(t, c, "vnodes")
		c.WantFilled(50, "v")
	})
}

// After a resize no partition has a leader. A node whose disk fails cannot become one, and must
// not keep reads waiting for that.
func TestDiskFailsBeforeTheFirstElections(t *testing.T) {
	const keys = 32
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		c.Resize(32)
		time.Sleep(10 * time.Second)
		failing := c.Node(2)
		c.Machine(failing).SetDisk(func(d *sim.Disk) {
			d.Fault = func(op, _ string) error {
				if op == "sync" {
					return errors.New("input/output error")
				}
				return nil
			}
		})
		c.Put("first", "write")
		testcluster.ForEach(t, keys, func(i int) error {
			began := time.Now()
			_, err := c.Node(0).KV().Get(t.Context(), "default", []byte(testcluster.Key(i)), kv.Options{})
			if took := time.Since(began); !errors.Is(err, kv.ErrNotFound) || took > time.Second {
				return fmt.Errorf("get of key %d took %v: %w", i, took, err)
			}
			return nil
		})
		c.Kill(failing)
	})
}
