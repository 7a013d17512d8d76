package files

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// raftBatch is how many entries raft sends to a follower at a time.
const raftBatch = 64

// foundedAlone runs do with three nodes that are 25 ms apart. Their founder was the only voter for more than a batch of
// entries.
func foundedAlone(t *testing.T, do func(s *site)) {
	t.Helper()
	testcluster.Simulate(t, 1, config(), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		s := newSite(t, c)
		s.lengthenRaftsLog(raftBatch)
		c.Join()
		c.Join()
		c.Settle()
		s.members = c.Nodes()
		s.lengthenRaftsLog(3 * raftBatch)
		s.AwaitHealthy()
		c.SetGeography(sim.ThreeRegions(50 * time.Millisecond))
		do(s)
	})
}

func (s *site) raftFolder(n *node.Node) string { return one(s.t, s.Dir(n), "clusters/*/raft") }

func (s *site) lengthenRaftsLog(entries int) {
	s.t.Helper()
	for i := range entries {
		_, err := s.Node(0).Admin().SetBucket(s.t.Context(), "filler", wire.BucketChange{Siblings: new(i%2 == 0)})
		s.Must(err)
	}
}

// loseRaftsLog starts n again without raft's log.
func (s *site) loseRaftsLog(n *node.Node) *node.Node {
	s.t.Helper()
	s.Stop(n)
	s.Must(os.Remove(one(s.t, s.raftFolder(n), "log.bolt")))
	n, err := s.TryRestart(n)
	s.Must(err)
	return n
}

// atOnce returns within a millisecond after ok has become true.
func (s *site) atOnce(what string, ok func() bool) {
	s.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.t.Fatalf("it has not happened: %s", what)
		}
	}
}

// wantNeverLeading watches n for five seconds.
func (s *site) wantNeverLeading(n *node.Node) {
	s.t.Helper()
	for range 100 {
		if meta := n.Parts().Meta; meta.Leading() || meta.Fork() != "" {
			s.t.Fatalf("%s has led raft, although its log lacks committed entries", n.Name())
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// wantChangesToTakeEffect restarts each node, so that it computes the metadata from raft's log. A change must then be visible.
func (s *site) wantChangesToTakeEffect() {
	s.t.Helper()
	for _, n := range s.members {
		s.Restart(n)
		s.AwaitHealthy()
	}
	s.changeMetadata(s.Node(0))
	for _, n := range s.Nodes() {
		if name := fmt.Sprint("new", s.nextKey); !n.Parts().Meta.State().Buckets[name].Siblings {
			s.t.Fatalf("the change of bucket %s has succeeded, and has no effect on %s", name, n.Name())
		}
	}
	s.wantHealed()
}

// The first entries of raft's log say that the founder is the only voter. It must never act on them again.
func TestHealingFounderDoesNotElectItself(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(s *site, n *node.Node) *node.Node{
		"cut": func(s *site, n *node.Node) *node.Node {
			s.Isolate(n)
			return n
		},
		"kill": func(s *site, n *node.Node) *node.Node {
			s.Kill(n)
			n, err := s.TryRestart(n)
			s.Must(err)
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			foundedAlone(t, func(s *site) {
				founder := s.loseRaftsLog(s.members[0])
				s.atOnce("the first entries arrive", func() bool { return founder.Parts().Meta.Figures().Last > 0 })
				s.wantNeverLeading(interrupt(s, founder))
				s.Heal()
				s.wantChangesToTakeEffect()
			})
		})
	}
}

// After a crash, a copy of raft's folder from the same run has the right mark. If the founder was the only voter in it,
// the metadata shows that it is old.
func TestFounderWithItsEarlyLogDoesNotElectItself(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 1, config(), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		s := newSite(t, c)
		early := s.copyOf(s.raftFolder(c.Node(0)))
		c.Join()
		c.Join()
		c.Settle()
		s.members = c.Nodes()
		s.AwaitHealthy()
		s.Must(s.members[0].Parts().Meta.Persist())
		s.Crash(s.members[0])
		s.replace(s.raftFolder(s.members[0]), early)
		founder, err := s.TryRestart(s.members[0])
		s.Must(err)
		s.wantNeverLeading(founder)
		s.wantChangesToTakeEffect()
	})
}

// raftRoles returns raft's leader, and the other voters.
func (s *site) raftRoles() (leader *node.Node, followers []*node.Node) {
	for _, m := range s.status(s.Node(0)).Members {
		switch {
		case m.Leader:
			leader = s.Named(m.Name)
		case m.Voter:
			followers = append(followers, s.Named(m.Name))
		}
	}
	return leader, followers
}

// A voter that was replaced while it was down still has the configuration in which the healing node completes its majority.
func TestHealingNodeDoesNotElectAFormerVoter(t *testing.T) {
	t.Parallel()
	story(t, 4, func(s *site) {
		leader, followers := s.raftRoles()
		former, healing := followers[0], followers[1]
		s.Stop(former)
		testcluster.Within(s.t, 2*time.Minute, "the voter is replaced", func() error {
			if m, _ := leader.Parts().Meta.State().MemberByName(former.Name()); m.Voter {
				return fmt.Errorf("%s votes", former.Name())
			}
			return nil
		})
		s.changeMetadata(leader)
		healing = s.loseRaftsLog(healing)
		s.atOnce("the log is replaced", func() bool { return healing.Parts().Meta.LostLog() == nil })
		s.Kill(leader)
		former, err := s.TryRestart(former)
		s.Must(err)
		s.wantNeverLeading(former)
		s.startAll()
		s.wantChangesToTakeEffect()
	})
}

// Three members whose raft has one voter do not outlast the loss of that one.
func TestTooFewVotersAreNotHealthy(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 2, config(), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		s := newSite(t, c)
		s.lengthenRaftsLog(2 * raftBatch)
		broken := make(chan struct{})
		c.Join(func(spec *testcluster.Spec) {
			spec.BeforeRaftWrite = func(string) error {
				select {
				case <-broken:
					return nil
				default:
					return os.ErrPermission
				}
			}
		})
		testcluster.Within(t, time.Minute, "the partitions have moved", func() error {
			if !c.Node(0).Parts().Meta.State().Settled() || c.Node(0).Parts().Meta.State().Holds(c.Node(2).Parts().Self.ID) == 0 {
				return os.ErrNotExist
			}
			return nil
		})
		status := c.AwaitStatus(c.Node(0), "all but raft is in order", func(v *admin.StatusView) bool {
			return !slices.ContainsFunc(v.Causes, func(x admin.Cause) bool { return x.Kind != "leader" })
		})
		if status.Healthy {
			t.Fatalf("healthy with the members %+v", status.Members)
		}
		c.AwaitLevel(c.Node(0), admin.Degraded, "raft has 1 voter, and needs 3")
		close(broken)
		c.AwaitHealthy()
	})
}

// goBackInRaft does to the metadata what a founder of release 8 does that elects itself: raft's logs lose their latest
// committed entries on all nodes, and each node keeps its State. The copy is from the run that ends in the crash, so its
// mark passes.
func (s *site) goBackInRaft() {
	s.t.Helper()
	time.Sleep(3 * time.Second) // until the folders have the mark of this run
	var copies []string
	for _, n := range s.members {
		copies = append(copies, s.copyOf(s.raftFolder(n)))
	}
	s.lengthenRaftsLog(20)
	s.changeMetadata(s.Node(0))
	for _, n := range s.members {
		s.Must(n.Parts().Meta.Persist())
		s.Pause(n)
	}
	for i, n := range s.members {
		s.Crash(n)
		s.replace(s.raftFolder(n), copies[i])
	}
	s.startAll()
}

// A fork is reported and refuses changes, data is served meanwhile, and the command in the status ends it.
func TestRecoveryFromAFork(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 4} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			story(t, nodes, func(s *site) {
				s.goBackInRaft()
				latest := fmt.Sprint("new", s.nextKey)
				for _, n := range s.Nodes() {
					s.AwaitLevel(n, admin.Degraded, "two histories", "ringcore recover")
					_, err := n.Admin().SetBucket(s.t.Context(), "refused", wire.BucketChange{Siblings: new(true)})
					s.WantError(err, "two histories")
				}
				testcluster.Eventually(s.t, "data is served meanwhile", s.read)

				advice := s.status(s.Node(nodes - 1)).Waiting[0].Help
				i := slices.IndexFunc(s.members, func(n *node.Node) bool { return strings.Contains(advice, "stop "+n.Name()+" and run") })
				s.Stop(s.members[i])
				s.Must(s.recover(recoverCommand.FindStringSubmatch(advice)[1]))
				s.startAll()
				s.AwaitHealthy()
				s.wantChangesToTakeEffect()
				if !s.Node(0).Parts().Meta.State().Buckets[latest].Siblings {
					s.t.Error("the recovery has lost a committed change")
				}
			})
		})
	}
}

// Both followers come back without raft's folder, while the leader still believes that it leads. It cannot heal them. The status
// says so, and either part of its advice works.
func TestLeaderWhoseFollowersLoseTheirLogs(t *testing.T) {
	t.Parallel()
	for _, remedy := range []string{"recover", "mount the first", "mount the second"} {
		t.Run(remedy, func(t *testing.T) {
			t.Parallel()
			story(t, 3, func(s *site) {
				leader, followers := s.raftRoles()
				var volumes []string
				for _, n := range followers {
					s.Crash(n)
					volumes = append(volumes, s.copyOf(s.raftFolder(n)))
					s.Must(os.Remove(one(s.t, s.raftFolder(n), "log.bolt")))
				}
				for _, n := range followers {
					_, err := s.TryRestart(n)
					s.Must(err)
					time.Sleep(200 * time.Millisecond)
				}
				s.AwaitLevel(leader, admin.Degraded, "lost raft's log", "mount it", "ringcore recover")
				if remedy == "recover" {
					s.Stop(leader)
					s.Must(s.recover(s.Dir(leader)))
				} else {
					i := strings.Count(remedy, "second")
					s.Stop(followers[i])
					s.replace(s.raftFolder(followers[i]), volumes[i])
				}
				s.startAll()
				s.wantHealed()
			})
		})
	}
}
