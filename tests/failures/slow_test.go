package failures

import (
	"errors"
	"fmt"
	"slices"
	"sync"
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

func stutter(c *testcluster.Cluster, n *node.Node) {
	c.Stutter(n, 300*time.Millisecond, 100*time.Millisecond)
}

func slowDisk(c *testcluster.Cluster, n *node.Node) {
	c.Logf("the disk of %s is slow", n.Name())
	c.Machine(n).SetDisk(func(d *sim.Disk) { d.CommitTime = 150 * time.Millisecond })
}

func slowLinks(c *testcluster.Cluster, n *node.Node) {
	machines := []*sim.Machine{c.ClientMachine()}
	for _, other := range c.Others(n) {
		machines = append(machines, c.Machine(other))
	}
	c.Logf("the links of %s are slow", n.Name())
	for _, m := range machines {
		c.World().SetLink(m, c.Machine(n), sim.Link{Delay: 200 * time.Millisecond})
		c.World().SetLink(c.Machine(n), m, sim.Link{Delay: 200 * time.Millisecond})
	}
}

// Raft's leader becomes slow. Soon no request waits for it, and everything names it. It leads again when it has
// recovered.
func TestASlowNodeIsAvoided(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for cause, begin := range map[string]func(*testcluster.Cluster, *node.Node){"process": stutter, "disk": slowDisk, "link": slowLinks} {
		t.Run(cause, func(t *testing.T) {
			testcluster.Simulate(t, 5, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
				victim, other := c.Node(0), c.Node(4)
				slowest := timeRequests(t, c, other)
				time.Sleep(2 * time.Second)
				if metric(t, victim, "exact_leaders") == 0 || metric(t, victim, "raft_leader") == 0 {
					t.Fatalf("%s leads nothing", victim.Name())
				}

				begin(c, victim)
				time.Sleep(15 * time.Second)
				if took := slowest(); took < 100*time.Millisecond {
					t.Errorf("no request has taken more than %v: the fault does nothing", took)
				}
				time.Sleep(5 * time.Second)
				if took := slowest(); took > 5*time.Millisecond {
					t.Errorf("a request has still taken %v", took)
				}
				if n := metric(t, victim, "exact_leaders") + metric(t, victim, "raft_leader"); n > 0 {
					t.Errorf("%s still leads %d groups", victim.Name(), n)
				}
				wantNamed(t, c, other, victim, cause)

				c.Heal()
				c.AwaitHealthy()
				c.AwaitStatus(other, "the first replicas lead", func(s *admin.StatusView) bool {
					return !slices.ContainsFunc(s.Leaders, func(l admin.LeaderView) bool { return l.FailedOver > 0 })
				})
				time.Sleep(time.Second)
				wantSlowEvents(t, other, "n1 is slow", "n1 is no longer slow")
			})
		})
	}
}

// timeRequests puts and gets keys, exact ones and those with siblings, through the Go client and through a node.
// slowest returns the longest time that one has taken since the last call.
func timeRequests(t *testing.T, c *testcluster.Cluster, through *node.Node) (slowest func() time.Duration) {
	setBucket(t, through, "leaderless", wire.BucketChange{Exact: new(wire.SwitchOff), Siblings: new(true)})
	c.Settle()
	var mu sync.Mutex
	var longest time.Duration
	cl, ctx := c.Client(client.Config{}), t.Context()
	for _, b := range []string{bucket, "leaderless"} {
		for _, request := range []func(key []byte) error{
			func(key []byte) error { return cl.Put(ctx, b, key, key, client.WriteOptions{}) },
			func(key []byte) error { _, err := cl.Get(ctx, b, key, client.ReadOptions{}); return err },
			func(key []byte) error { return through.KV().Put(ctx, b, key, key, kv.Options{}) },
			func(key []byte) error { _, err := through.KV().Get(ctx, b, key, kv.Options{}); return err },
		} {
			repeat(t, 170*time.Millisecond, func(i int) error {
				began := time.Now()
				err := request([]byte(testcluster.Key(i % 64)))
				mu.Lock()
				defer mu.Unlock()
				if longest = max(longest, time.Since(began)); errors.Is(err, kv.ErrNotFound) || errors.Is(err, client.ErrNotFound) {
					return nil
				}
				return err
			})
		}
	}
	return func() (took time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		took, longest = longest, 0
		return took
	}
}

// wantNamed checks that status, metrics and the slow requests name the victim.
func wantNamed(t *testing.T, c *testcluster.Cluster, at, victim *node.Node, cause string) {
	t.Helper()
	s := c.AwaitStatus(at, "all report", func(s *admin.StatusView) bool { return len(s.Silent) == 0 })
	if len(s.Causes) != 1 || s.Level != admin.Degraded || s.Causes[0].Node != victim.Name() || testcluster.Mentions(s.Reasons, "is slow", cause) != nil {
		t.Errorf("status says %s %q", s.Level, s.Reasons)
	}
	if !slices.ContainsFunc(victim.Admin().Metrics(), func(m admin.Metric) bool { return m.Name == "slow" && m.Labels["cause"] == cause && m.Value == 1 }) {
		t.Errorf("no metric of %s says that its %s is slow", victim.Name(), cause)
	}
	traffic, err := at.Admin().Traffic(t.Context(), "")
	must(t, err)
	named := 0
	for _, r := range traffic.Slow {
		if r.WaitedFor == victim.Name() {
			named++
		}
	}
	if named <= len(traffic.Slow)*3/4 { // a hand-over holds up a few at the successor
		t.Errorf("%d of %d slow requests name %s: %+v", named, len(traffic.Slow), victim.Name(), traffic.Slow)
	}
}

// wantSlowEvents checks how the events about slow nodes begin, oldest first.
func wantSlowEvents(t *testing.T, at *node.Node, want ...string) {
	t.Helper()
	log, err := at.Admin().EventLog(t.Context())
	must(t, err)
	var got []string
	for _, e := range slices.Backward(log.Events) {
		if e.Kind == "slow" {
			got = append(got, e.Message)
		}
	}
	if !slices.EqualFunc(got, want, func(message, start string) bool { return testcluster.Mentions(message, start) == nil }) {
		t.Errorf("events %q, want %q", got, want)
	}
}

func TestNobodyIsBlamed(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	all := func(begin func(*testcluster.Cluster, *node.Node)) func(*testcluster.Cluster) {
		return func(c *testcluster.Cluster) {
			for _, n := range c.Nodes() {
				begin(c, n)
				time.Sleep(130 * time.Millisecond)
			}
		}
	}
	for name, begin := range map[string]func(*testcluster.Cluster){
		"all processes stall": all(stutter),
		"all disks are slow":  all(slowDisk),
		"all links are slow":  all(slowLinks),
		"a zone is distant": func(c *testcluster.Cluster) {
			c.Change(admin.ChangeRequest{Kind: "zone", Node: "n1", Zone: new("far")})
			c.Settle()
			far := c.Node(0)
			slowLinks(c, far)
			c.Restart(far) // it has never been nearer
		},
		"one pause": func(c *testcluster.Cluster) {
			c.Pause(c.Node(0))
			time.Sleep(5 * time.Second)
			c.Heal()
		},
		"a judgement is held": func(c *testcluster.Cluster) {
			stutter(c, c.Restart(c.Node(0), func(s *testcluster.Spec) { s.Hold = map[string]int{"slowness": 0} }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
				writer := c.Node(1)
				repeat(t, 300*time.Millisecond, func(i int) error {
					_ = writer.KV().Put(t.Context(), bucket, []byte(testcluster.Key(i)), nil, kv.Options{}) // it may be too slow
					return nil
				})
				begin(c)
				time.Sleep(20 * time.Second)
				c.Heal()
				time.Sleep(10 * time.Second)
				wantSlowEvents(t, writer)
			})
		})
	}
}

func TestASlowLinkOfALoneNodeIsFound(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 0, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		for _, zone := range []string{"a", "b", "c"} {
			c.Join(func(s *testcluster.Spec) { s.Zone = zone })
		}
		c.Settle()
		time.Sleep(5 * time.Second)
		slowLinks(c, c.Node(0))
		time.Sleep(20 * time.Second)
		c.Heal()
		time.Sleep(25 * time.Second)
		wantSlowEvents(t, c.Node(1), "n1 is slow: a round trip", "n1 is no longer slow")
	})
}

// Of four nodes one is avoided at most. A drain takes that place, and a restart ends a finding.
func TestFewNodesAreAvoided(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 4, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, n3, n4 := c.Node(0), c.Node(1), c.Node(2), c.Node(3)
		await := func(slow, avoided int) {
			t.Helper()
			c.AwaitStatus(n1, fmt.Sprintf("%d are slow and %d avoided", slow, avoided), func(s *admin.StatusView) bool {
				found := slices.DeleteFunc(slices.Clone(s.Members), func(m admin.MemberView) bool { return m.Slow == nil })
				return len(found) == slow && len(slices.DeleteFunc(found, func(m admin.MemberView) bool { return !m.Slow.Avoided })) == avoided
			})
		}
		c.Fill(30, "v")
		stutter(c, n3)
		stutter(c, n4)
		await(2, 1)
		must(t, n2.Admin().Drain(t.Context(), true))
		await(2, 0)
		must(t, n2.Admin().Drain(t.Context(), false))
		await(2, 1)
		c.Crash(n3)
		c.Restart(n3)
		await(1, 1)
		c.WantFilled(30, "v")
	})
}

// A hand-over waits for the entries under way, which takes a round trip of the slow link.
func TestABusyLeaderBehindASlowLinkHandsOver(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		victim := c.Leader("hot")
		for _, other := range c.Others(victim) {
			c.SetLink(victim, other, sim.Link{Delay: 280 * time.Millisecond, Steady: true})
			c.SetLink(other, victim, sim.Link{Delay: 280 * time.Millisecond, Steady: true})
		}
		var writes sync.WaitGroup
		defer writes.Wait()
		defer repeat(t, 30*time.Millisecond, func(int) error {
			writes.Go(func() { _ = victim.KV().Put(t.Context(), bucket, []byte("hot"), nil, kv.Options{}) }) // it may be too slow
			return nil
		})()
		testcluster.Within(t, 20*time.Second, "another replica leads", func() error {
			if metric(t, victim, "exact_leaders") > 0 {
				return errors.New("it still leads")
			}
			return nil
		})
	})
}
