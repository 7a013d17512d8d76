package leading

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

const targets = 120

// target is what the outside world has seen of the owners of one key.
type target struct {
	owners  int
	token   uint64
	since   time.Time     // when its last owner has gone
	longest time.Duration // without an owner
	begun   int
}

// world watches the calls of WhileLeading in all nodes.
type world struct {
	t       *testing.T
	lingers time.Duration // how long a call takes to resign

	mu       sync.Mutex
	targets  [targets]target
	overlaps int
}

type scraper struct {
	testcluster.Register
	w *world
}

func (w *world) vnode() ringcore.Vnode { return scraper{w: w} }

func (s scraper) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	s.w.eachOwned(lead, func(i int, x *target) {
		if x.owners > 0 {
			s.w.overlaps++
		} else if !x.since.IsZero() {
			x.longest = max(x.longest, time.Since(x.since))
		}
		if lead.Token() <= x.token {
			s.w.t.Errorf("target %d has got the token %d after %d", i, lead.Token(), x.token)
		}
		x.token = lead.Token()
		x.owners++
		x.begun++
	})
	<-lead.Resigning()
	if ctx.Err() == nil {
		time.Sleep(s.w.lingers)
	}
	s.w.eachOwned(lead, func(_ int, x *target) {
		x.owners--
		x.since = time.Now()
	})
	return nil
}

func (w *world) eachOwned(lead *ringcore.Leadership, fn func(int, *target)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.targets {
		if lead.Owns("", fmt.Append(nil, i)) {
			fn(i, &w.targets[i])
		}
	}
}

// awaitOwners waits until each target has so many.
func (w *world) awaitOwners(limit time.Duration, want int) {
	w.t.Helper()
	testcluster.Within(w.t, limit, "the targets' owners", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for i, x := range w.targets {
			if x.owners != want {
				return fmt.Errorf("target %d has %d, want %d", i, x.owners, want)
			}
		}
		return nil
	})
}

// tally returns what has happened since its last call.
func (w *world) tally() (gap time.Duration, overlaps, begun int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.targets {
		x := &w.targets[i]
		gap = max(gap, x.longest)
		begun += x.begun
		x.longest = 0
		x.begun = 0
	}
	overlaps = w.overlaps
	w.overlaps = 0
	return gap, overlaps, begun
}

// planned makes a change, in which no calls may overlap, and no target may wait for longer than limit.
func (w *world) planned(c *testcluster.Cluster, what string, limit time.Duration, change func()) {
	w.t.Helper()
	change()
	c.Settle()
	time.Sleep(5*time.Second + 2*w.lingers) // leaders hand back
	w.awaitOwners(limit, 1)
	gap, overlaps, begun := w.tally()
	c.Logf("%s: a gap of %v, %d new owners", what, gap, begun)
	if gap > limit || overlaps > 0 || begun == 0 {
		w.t.Errorf("%s: a target has waited for %v, %d have had two owners, and %d a new one", what, gap, overlaps, begun)
	}
}

func simulateScrapers(t *testing.T, replicas int, lingers time.Duration, story func(t *testing.T, c *testcluster.Cluster, w *world)) {
	w := &world{t: t, lingers: lingers}
	cfg := config(replicas, w.vnode)
	cfg.Partitions = 16
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		w.t = t
		time.Sleep(3*time.Second + 2*lingers)
		w.awaitOwners(time.Second, 1)
		if _, overlaps, _ := w.tally(); overlaps > 0 {
			t.Errorf("%d targets have had two owners while the cluster formed", overlaps)
		}
		story(t, c, w)
	})
}

func TestTargetsThroughPlannedChanges(t *testing.T) {
	for _, lingers := range []time.Duration{50 * time.Millisecond, 3 * time.Second} { // the second outlasts a ballot
		t.Run(lingers.String(), func(t *testing.T) {
			withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
				simulateScrapers(t, replicas, lingers, func(_ *testing.T, c *testcluster.Cluster, w *world) {
					w.planned(c, "a join", 3*time.Second, func() { c.Join() })
					w.planned(c, "a leave", 3*time.Second, func() { c.Leave(c.Node(0)) })
					w.planned(c, "a resize", 10*time.Second, func() { c.Resize(32) })
					if replicas == 1 {
						return
					}
					w.planned(c, "a rolling restart", 3*time.Second, func() {
						for _, n := range c.Nodes() {
							c.Must(n.Shutdown(context.Background(), nil))
							c.Restart(n)
							c.Settle()
						}
					})
				})
			})
		})
	}
}

func TestTargetsThroughFaults(t *testing.T) {
	simulateScrapers(t, 3, 0, func(t *testing.T, c *testcluster.Cluster, w *world) {
		for name, strike := range map[string]func(*node.Node){"a kill": c.Kill, "a cut": func(n *node.Node) { c.Isolate(n) }} {
			members := c.Nodes()
			strike(members[0])
			time.Sleep(5 * time.Second)
			w.awaitOwners(0, 1)
			if gap, _, begun := w.tally(); begun == 0 {
				t.Errorf("after %s no target has a new owner, and the gap is %v", name, gap)
			}
			c.Recover(members...)
			c.Settle()
			time.Sleep(5 * time.Second)
			w.awaitOwners(0, 1)
			w.tally()
		}

		c.Cut(c.Node(0), c.Node(1))
		time.Sleep(10 * time.Second)
		w.tally()
		time.Sleep(20 * time.Second)
		w.awaitOwners(0, 1)
		if _, _, begun := w.tally(); begun > 0 {
			t.Errorf("%d targets have changed their owner long after one link has broken", begun)
		}
	})
}

func TestTokensRiseWithWrongClocks(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		simulateScrapers(t, replicas, 0, func(_ *testing.T, c *testcluster.Cluster, w *world) {
			fast := c.Node(0)
			c.Machine(fast).SetClock(time.Hour)
			c.Restart(fast)
			w.planned(c, "a leave", time.Minute, func() { c.Leave(fast) })
			w.planned(c, "a resize", time.Minute, func() { c.Resize(32) })
			c.Change(admin.ChangeRequest{Kind: "set", Service: service, Replicas: new(min(4-replicas, 2))})
			c.Settle()
			time.Sleep(5 * time.Second)
			w.awaitOwners(0, 1)
		})
	})
}

func TestTokensRiseInASwitchOverAfterClocksWereAhead(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		simulateScrapers(t, replicas, 0, func(_ *testing.T, c *testcluster.Cluster, w *world) {
			for _, offset := range []time.Duration{time.Hour, 0} {
				for _, n := range c.Nodes() {
					c.Machine(n).SetClock(offset)
				}
				time.Sleep(20 * time.Second)
				w.planned(c, "a restart", time.Minute, func() { c.Restart(c.Node(0)) })
			}
			c.SwitchOver()
			w.awaitOwners(5*time.Second, 1)
		})
	})
}

func TestNoWorkWhilePausedOrDraining(t *testing.T) {
	simulateScrapers(t, 1, 0, func(t *testing.T, c *testcluster.Cluster, w *world) {
		for want, paused := range []bool{true, false} {
			_, err := c.Node(0).Admin().(admin.ServiceBrake).SetPaused(t.Context(), service, paused)
			c.Must(err)
			time.Sleep(time.Second)
			w.awaitOwners(0, want)
		}
		for want, draining := range []bool{true, false} {
			for _, n := range c.Nodes() {
				c.Must(n.Admin().Drain(t.Context(), draining))
			}
			time.Sleep(time.Second)
			w.awaitOwners(0, want)
		}

		dead := c.Node(0)
		owned := dead.Parts().Meta.State().Holds(dead.Info().ID)
		w.tally()
		c.Kill(dead)
		time.Sleep(10 * time.Second)
		if _, _, begun := w.tally(); begun > 0 || owned == 0 {
			t.Errorf("fallbacks have begun with %d targets of %d partitions", begun, owned)
		}
		c.Restart(dead)
		w.awaitOwners(3*time.Second, 1)
	})
}

func TestWorkMovesToTheStandbyAndToARestoredCluster(t *testing.T) {
	simulateScrapers(t, 3, 0, func(t *testing.T, c *testcluster.Cluster, w *world) {
		c.Must(put(t.Context(), c.Node(0), 0))
		dir := filepath.Join(t.TempDir(), "backup")
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		c.SwitchOver()
		w.awaitOwners(5*time.Second, 1)
		c.Rebuild(dir)
		time.Sleep(5 * time.Second)
		w.awaitOwners(0, 1)
	})
}

// A cluster that takes a restore is passive, as a standby is. The tokens that it has stored must not make it count as used.
func TestNoWorkInAPassiveCluster(t *testing.T) {
	simulateScrapers(t, 3, 0, func(t *testing.T, c *testcluster.Cluster, w *world) {
		control := c.BackupClient()
		c.Must(control.BeginRestore(t.Context(), "backup", []string{service}))
		time.Sleep(10 * time.Second)
		w.awaitOwners(0, 0)
		c.Must(control.EndRestore(t.Context(), "backup"))
		w.awaitOwners(3*time.Second, 1)
	})
}

type leaderlessScraper struct{ scraper }

func (leaderlessScraper) Blind([]byte) bool { return true }

func TestLeaderlessServiceWithWhileLeadingIsRefused(t *testing.T) {
	testcluster.Simulate(t, 0, config(3, func() ringcore.Vnode { return leaderlessScraper{} }), func(_ *testing.T, c *testcluster.Cluster) {
		_, err := c.TryOpen()
		c.WantError(err, "service svc", "WhileLeading needs a leader")
	})
}

func TestWaitingWorkSendsNothing(t *testing.T) {
	sentAtRest := func(vnode func() ringcore.Vnode) (messages int) {
		cfg := config(3, vnode)
		cfg.Partitions = 64
		testcluster.Simulate(t, 3, cfg, func(_ *testing.T, c *testcluster.Cluster) {
			time.Sleep(45 * time.Second)
			before := socketWrites(c)
			time.Sleep(time.Minute)
			messages = socketWrites(c) - before
		})
		return messages
	}
	without := sentAtRest(func() ringcore.Vnode { return testcluster.Register{} })
	with := sentAtRest((&world{t: t}).vnode)
	t.Logf("%d writes in a minute, and %d without WhileLeading", with, without)
	if with > without+without/50 { // gossip picks its peers at random; one message of each partition would be more
		t.Errorf("%d writes in a minute, and %d without WhileLeading", with, without)
	}
}

func socketWrites(c *testcluster.Cluster) (sum int) {
	for _, n := range c.Nodes() {
		sum += c.Machine(n).Sent().Writes
	}
	return sum
}

// faulty is a vnode whose WhileLeading is the test's.
type faulty struct {
	testcluster.Register
	work func(context.Context, *ringcore.Leadership) error
}

func (f faulty) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	return f.work(ctx, lead)
}

func TestWorkThatEndsEarlyStartsAgain(t *testing.T) {
	for want, end := range map[string]func() error{
		"no route": func() error { return errors.New("no route") },
		"must run": func() error { return nil },
		"panicked": func() error { panic("out of range") },
	} {
		t.Run(want, func(t *testing.T) {
			var mu sync.Mutex
			var starts []time.Time
			v := faulty{work: func(_ context.Context, lead *ringcore.Leadership) error {
				if lead.Partition() != 0 {
					<-lead.Resigning()
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				starts = append(starts, time.Now())
				return end()
			}}
			testcluster.Simulate(t, 1, config(1, func() ringcore.Vnode { return v }), func(t *testing.T, c *testcluster.Cluster) {
				time.Sleep(time.Minute)
				awaitWarning(c, "WhileLeading of partition 0 on n1", want)
				mu.Lock()
				defer mu.Unlock()
				if n := len(starts); n < 8 || n > 12 || starts[n-1].Sub(starts[n-2]) < 20*time.Second {
					t.Errorf("it has started at %v", starts)
				}
			})
		})
	}
}

// The grace is longer than a transfer's stream may be silent.
func TestWorkThatHangsDelaysAChangeByTheGrace(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		var over <-chan struct{}
		v := faulty{work: func(context.Context, *ringcore.Leadership) error {
			<-over
			return nil
		}}
		cfg := config(replicas, func() ringcore.Vnode { return v })
		cfg.TaskGrace = 40 * time.Second
		testcluster.Simulate(t, 0, cfg, func(t *testing.T, c *testcluster.Cluster) {
			over = t.Context().Done()
			first := c.Join()
			time.Sleep(time.Second)
			within := func(what string, change func()) {
				began := time.Now()
				change()
				if took := time.Since(began); took < cfg.TaskGrace || took > cfg.TaskGrace+12*time.Second { // a node that closes waits 10 s for any handler
					t.Errorf("%s has taken %v", what, took)
				}
				c.Must(put(t.Context(), c.Node(0), 0))
				time.Sleep(12 * time.Second)
			}
			within("a resize", func() { c.Resize(16) })
			c.Join()
			time.Sleep(time.Minute)
			awaitWarning(c, "--task-grace", "may run beside its successor")
			c.Settle()
			within("a leave", func() { c.Leave(first) })
			within("a drain", func() { c.Must(c.Node(0).Admin().Drain(t.Context(), true)) })
		})
	})
}
