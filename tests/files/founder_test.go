package files

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// grown is a cluster, and a copy of its founder's data directory from the time when that was alone.
type grown struct {
	*site
	founder *node.Node
	early   string
	seeds   []string // the addresses of all members
}

// grownStory copies the directory of a lone founder, and lets the cluster grow to so many nodes, which take more writes.
func grownStory(t *testing.T, nodes int, do func(g *grown), opts ...testcluster.Option) {
	t.Helper()
	grownStoryWith(t, config(), nodes, do, opts...)
}

func grownStoryWith(t *testing.T, cfg node.Config, nodes int, do func(g *grown), opts ...testcluster.Option) {
	t.Helper()
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		g := &grown{site: newSite(t, c), founder: c.Node(0)}
		c.Stop(g.founder)
		g.early = g.copyOf(c.Dir(g.founder))
		c.Restart(g.founder)
		for range nodes - 1 {
			c.Join()
		}
		c.Settle()
		c.AwaitHealthy()
		g.members = c.Nodes()
		for _, n := range g.members {
			g.seeds = append(g.seeds, n.Info().Addr)
		}
		g.awaitWrites()
		do(g)
	}, opts...)
}

func (g *grown) withSeeds(s *testcluster.Spec) { s.Join = g.seeds }

// setBack stops the founder, and puts the early copy in the place of its directory.
func (g *grown) setBack() {
	g.Stop(g.founder)
	g.replace(g.Dir(g.founder), g.early)
}

func (g *grown) stopOthers() {
	for _, n := range g.members[1:] {
		g.Stop(n)
	}
}

// startOthers starts all members but the founder, without waiting for any.
func (g *grown) startOthers() {
	g.t.Helper()
	for _, n := range g.members[1:] {
		_, err := g.TryRestart(n, g.withSeeds)
		g.Must(err)
	}
}

// wantRefusal returns the error with which the founder refuses to start.
func (g *grown) wantRefusal() string {
	g.t.Helper()
	n, err := g.TryRestart(g.founder, g.withSeeds)
	if err == nil {
		time.Sleep(20 * time.Second)
		_, err := n.KV().Get(g.t.Context(), exact, []byte(g.written[len(g.written)-2].name), kv.Options{})
		g.t.Fatalf("the founder has started from its old directory; of an acknowledged key it says: %v", err)
	}
	g.WantError(err, "old copy", g.Dir(g.founder))
	return err.Error()
}

// wantServing checks that n takes writes after it has had time to ask its seeds.
func (s *site) wantServing(n *node.Node) {
	s.t.Helper()
	time.Sleep(30 * time.Second)
	s.Must(n.Err())
	s.Must(n.KV().Put(s.t.Context(), leaderless, []byte("still"), []byte("serving"), kv.Options{}))
}

var (
	recoverElsewhere = regexp.MustCompile(`stop (\S+), run ringcore recover --data-dir DIR --yes`)
	removeCommand    = regexp.MustCompile(`ringcore cluster force-remove (\S+) --stopped --commit --endpoint (\w+://[^ ;]+)`)
)

// removeFounder asks n to do what removeCommand does.
func (g *grown) removeFounder(n *node.Node) error {
	removal := admin.ChangeRequest{Kind: "force-remove", Node: g.founder.Name(), Stopped: new(true), Commit: true}
	_, err := n.Admin().Change(g.t.Context(), removal)
	return err
}

// follow does what the founder's error advises, and checks that the cluster then has all its members and records.
func (g *grown) follow(advice string) {
	g.t.Helper()
	g.Logf("%s", advice)
	if words := recoverElsewhere.FindStringSubmatch(advice); words != nil {
		n := g.Named(words[1])
		g.Stop(n)
		g.Must(g.recover(g.Dir(n)))
		g.Restart(n)
	}
	if words := removeCommand.FindStringSubmatch(advice); words != nil {
		i := slices.IndexFunc(g.Nodes(), func(n *node.Node) bool { return strings.HasSuffix(words[2], "//"+n.Info().HTTPAddr) })
		if i < 0 {
			g.t.Fatalf("no node runs at %s", words[2])
		}
		if words[1] != g.founder.Name() {
			g.t.Fatalf("another node is to be removed: %s", advice)
		}
		testcluster.Eventually(g.t, "the founder is removed", func() error { return g.removeFounder(g.Node(i)) })
	}
	if !strings.Contains(advice, "start a new node with --join and another, empty data directory") {
		g.t.Fatalf("no way out: %s", advice)
	}
	g.Forget(g.founder)
	g.Join(testcluster.Named(g.founder.Name()))
	g.Settle()
	g.wantHealed()
	g.wantOwnCopy(g.Named(g.founder.Name()))
}

// The founder does not start beside its own cluster, and the way out in its error loses nothing. Of two members it was the
// only voter, so the other one needs a recovery.
func TestFounderThatIsSetBackDoesNotStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodes int
		opts  []testcluster.Option
	}{
		"three nodes": {3, nil},
		"two nodes":   {2, nil},
		"TLS":         {3, []testcluster.Option{testcluster.Secure}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			grownStory(t, c.nodes, func(g *grown) {
				g.setBack()
				g.follow(g.wantRefusal())
			}, c.opts...)
		})
	}
}

// The founder cannot know better while its seeds are down. It stops when the first is back, and remembers why.
func TestFounderThatIsSetBackStopsWhenASeedAnswers(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.stopOthers()
		g.setBack()
		began := time.Now()
		n, err := g.TryRestart(g.founder, g.withSeeds)
		g.Must(err)
		if took := time.Since(began); took > time.Second {
			g.t.Errorf("the start has waited %v for seeds that are down", took)
		}
		g.wantServing(n)

		g.startOthers()
		select {
		case <-n.Done():
		case <-time.After(time.Second):
			g.t.Fatalf("a second after its seeds' start the founder runs on, and is %s", g.status(n).Level)
		}
		g.WantError(n.Err(), "old copy")
		if err := n.KV().Put(g.t.Context(), exact, []byte("late"), nil, kv.Options{}); err == nil {
			g.t.Error("the founder has taken a write")
		}

		g.stopOthers()
		g.wantRefusal()
		g.startOthers()
		g.follow(n.Err().Error())
	})
}

// A founder that is restarted again and again does not ask for a recovery and a removal that have been done.
func TestAdviceOfAFounderFollowsItsCluster(t *testing.T) {
	t.Parallel()
	grownStory(t, 2, func(g *grown) {
		g.setBack()
		g.wantRefusal()
		other := g.members[1]
		g.Stop(other)
		g.Must(g.recover(g.Dir(other)))
		other = g.Restart(other)
		if advice := g.wantRefusal(); recoverElsewhere.MatchString(advice) {
			g.t.Errorf("the cluster is to be recovered again: %s", advice)
		}
		testcluster.Eventually(g.t, "the founder is removed", func() error { return g.removeFounder(other) })
		if advice := g.wantRefusal(); removeCommand.MatchString(advice) {
			g.t.Errorf("the founder is to be removed again: %s", advice)
		}
	})
}

// With one replica only the founder's latest directory has its partitions. The advised removal does not give them up.
func TestAdviceOfAFounderLosesNoOnlyCopy(t *testing.T) {
	t.Parallel()
	cfg := config()
	cfg.Replicas = 1
	grownStoryWith(t, cfg, 3, func(g *grown) {
		g.Stop(g.founder)
		latest := g.copyOf(g.Dir(g.founder))
		g.setBack()
		g.wantRefusal()
		g.AwaitError(wire.DataLoss, func() error { return g.removeFounder(g.members[1]) }, "no other copy")
		g.replace(g.Dir(g.founder), latest)
		g.Restart(g.founder)
		g.wantHealed()
	})
}

// The founder's own, latest directory is another way out.
func TestFounderReturnsToItsLatestDirectory(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.Stop(g.founder)
		latest := g.copyOf(g.Dir(g.founder))
		g.setBack()
		g.wantRefusal()
		g.replace(g.Dir(g.founder), latest)
		g.Restart(g.founder)
		g.wantHealed()
	})
}

// Nobody calls a founder that has been removed. It asks by itself.
func TestRemovedFounderThatIsSetBackStops(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]testcluster.Option{"plain": nil, "TLS": {testcluster.Secure}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			grownStory(t, 3, func(g *grown) {
				g.ForceRemove(g.founder)
				g.setBack()
				g.Isolate(g.founder)
				n := g.Restart(g.founder, g.withSeeds)
				g.wantServing(n)
				g.Heal()
				g.AwaitStop(n)
				advice := g.wantRefusal()
				if removeCommand.MatchString(advice) {
					g.t.Errorf("the founder is to be removed again: %s", advice)
				}
				g.follow(advice)
			}, opts...)
		})
	}
}

// The other members have gone on by a recovery.
func TestFounderThatIsSetBackBehindARecovery(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.setBack()
		g.stopOthers()
		g.Must(g.recover(g.Dir(g.members[1])))
		g.startOthers()
		g.changeMetadata(g.Node(0))
		g.follow(g.wantRefusal())
	})
}

// Without --join the old copy serves, as for a drill, although its cluster keeps calling it. That also lifts an earlier refusal.
func TestCallsDoNotStopAFounder(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.setBack()
		g.wantRefusal()
		g.wantServing(g.Restart(g.founder, testcluster.Alone))

		n := g.Restart(g.founder, func(s *testcluster.Spec) { s.Join = g.seeds[:1] })
		caller := g.members[1].Info()
		claim, err := json.Marshal(wire.Introduction{ClusterID: g.id, NodeID: string(caller.ID), Name: caller.Name, Addr: caller.Addr, Epoch: 1 << 20})
		g.Must(err)
		_, err = dataplane.CallStranger(g.t.Context(), g.seeds[0], dataplane.Identity{NodeID: caller.ID, Network: g.Network()}, wire.OpIntroduce, claim)
		g.Must(err)
		g.wantServing(n)
	})
}

// The founder's old copy has changed its ring more often than the cluster. Neither ring is the later one, so both sides
// serve, and the founder warns.
func TestForkDoesNotStopAFounder(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.setBack()
		n := g.Restart(g.founder, testcluster.Alone)
		for i := 0; n.Parts().Meta.State().Epoch < g.members[1].Parts().Meta.State().Epoch+50; i++ {
			_, err := n.Admin().SetBucket(g.t.Context(), "filler", wire.BucketChange{Siblings: new(i%2 == 0)})
			g.Must(err)
		}
		n = g.Restart(n, g.withSeeds)
		g.wantServing(n)
		g.wantServing(g.members[1])
		g.AwaitLevel(n, admin.Degraded, "check cluster of n1 fails")
		g.Must(testcluster.Mentions(g.status(n).Warnings, "another history"))
	})
}

// A crash right after the first join leaves a state.json in which the founder is alone. Raft's log has the join.
func TestLagDoesNotStopAFounder(t *testing.T) {
	t.Parallel()
	story(t, 1, func(s *site) {
		founder := s.members[0]
		s.Must(founder.Parts().Meta.Persist())
		alone, err := os.ReadFile(one(s.t, s.Dir(founder), "clusters/*/state.json"))
		s.Must(err)
		second := s.Join()
		s.Crash(founder)
		folder := one(s.t, s.Dir(founder), "clusters/*")
		s.Must(os.WriteFile(filepath.Join(folder, "state.json"), alone, 0o600))
		s.Restart(founder, func(spec *testcluster.Spec) { spec.Join = []string{second.Info().Addr} })
		s.Settle()
		s.wantHealed()
	})
}

// Only state.json is from the time when the founder was alone. The founder fetches it anew.
func TestEarlyStateDoesNotStopAFounder(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.Stop(g.founder)
		g.replace(one(g.t, g.Dir(g.founder), "clusters/*/state.json"), one(g.t, g.early, "clusters/*/state.json"))
		g.changeMetadata(g.Node(0))
		g.awaitWrites()
		g.Restart(g.founder, g.withSeeds)
		_ = g.read() // only wrong answers count
		g.wantHealed()
	})
}

// The founder asks its seeds while they join it, and while they leave again.
func TestFounderOutlastsItsSeeds(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.founder = g.Restart(g.founder, g.withSeeds)
		for _, n := range g.members[1:] {
			g.Leave(n)
		}
		g.wantServing(g.Restart(g.founder))
		for _, n := range g.members[1:] {
			g.Wipe(n)
			g.Restart(n, g.withSeeds)
		}
		g.Settle()
		g.wantServing(g.Named(g.founder.Name()))
		g.wantHealed()
	})
}

// The founder has removed the only other member. That one is recovered all the same, and so has a later ring that lists
// the founder. Neither it nor a node that joins it stops the founder.
func TestRemovedNodeDoesNotStopAFounder(t *testing.T) {
	t.Parallel()
	grownStory(t, 2, func(g *grown) {
		removed := g.members[1]
		g.Stop(removed)
		g.ForceRemove(removed)
		g.Stop(g.founder)
		g.Must(g.recover(g.Dir(removed)))
		g.Restart(removed)
		g.seeds = append(g.seeds, g.Join().Info().Addr)
		g.wantServing(g.Restart(g.founder, g.withSeeds))
	})
}

// A node that was recovered and has removed the others goes on when those return, and change their ring.
func TestLostMajorityDoesNotStopARecoveredNode(t *testing.T) {
	t.Parallel()
	grownStory(t, 3, func(g *grown) {
		g.stopOthers()
		g.Stop(g.founder)
		g.Must(g.recover(g.Dir(g.founder)))
		g.Restart(g.founder, g.withSeeds)
		for _, n := range g.members[1:] {
			testcluster.Eventually(g.t, "a lost node is removed", func() error {
				ctx, cancel := context.WithTimeout(g.t.Context(), 5*time.Second)
				defer cancel()
				_, err := g.Node(0).Admin().Change(ctx, admin.ChangeRequest{Kind: "force-remove", Node: n.Name(), Stopped: new(true), AcceptLoss: true, Commit: true})
				return err
			})
		}
		g.Stop(g.founder)
		g.startOthers()
		g.changeMetadata(g.Node(0))
		g.wantServing(g.Restart(g.founder))
	})
}
