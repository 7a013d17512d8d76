package random

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/committed"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// keepingCommittedEntries fails the test if a node applies an entry of raft's log in the place of a committed one.
func keepingCommittedEntries(t *testing.T) testcluster.Option {
	type group struct {
		cluster    string
		generation uint64
	}
	var logs sync.Map
	return func(s *testcluster.Spec) {
		s.RaftApplied = func(cluster string, generation, index, term uint64) {
			log, _ := logs.LoadOrStore(group{cluster, generation}, new(committed.Log))
			if err := log.(*committed.Log).Apply(index, term); err != nil {
				t.Error(err)
			}
		}
	}
}

// raftRoles returns raft's leader, and the other voters in random order.
func (r *run) raftRoles() (leader *node.Node, followers []*node.Node) {
	testcluster.Eventually(r.t, "raft has a leader", func() error {
		for _, leader = range r.c.Nodes() {
			if leader.Parts().Meta.Leading() {
				return nil
			}
		}
		return errors.New("no node leads")
	})
	others := r.c.Others(leader)
	for _, i := range r.rand.Perm(len(others)) {
		if m, _ := leader.Parts().Meta.State().MemberByName(others[i].Name()); m.Voter {
			followers = append(followers, others[i])
		}
	}
	return leader, followers
}

// interruptHealing takes a voter's log of raft, and strikes just after that has been replaced. If the cluster has a member to
// spare, a voter that was replaced while it was down returns at that moment.
func (r *run) interruptHealing() {
	var former *node.Node
	if leader, followers := r.raftRoles(); len(r.Members()) > 1+len(followers) {
		former = followers[0]
		r.c.Stop(former)
		r.hold(r.promised(40 * time.Second))
		r.c.Logf("%s may have been replaced as a voter; the leader was %s", former.Name(), leader.Name())
	}
	_, followers := r.raftRoles()
	victim := followers[0]
	r.c.Stop(victim)
	logs, _ := filepath.Glob(filepath.Join(r.c.Dir(victim), "clusters", "*", "raft*", "log.bolt"))
	newest := logs[len(logs)-1] // each recovery begins a new one
	r.c.Logf("delete %s", newest)
	r.c.Must(os.Remove(newest))
	victim, err := r.c.TryRestart(victim)
	r.c.Must(err)
	for began := time.Now(); victim.Parts().Meta.LostLog() != nil && time.Since(began) < time.Minute; {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(r.trips(r.rand.IntN(2) * r.rand.IntN(6)))

	struck := victim
	if id, known := victim.Parts().Meta.Leader(); known && r.rand.IntN(3) > 0 {
		struck = r.c.Named(victim.Parts().Meta.State().NameOf(id))
	}
	testcluster.Pick(r.rand, []func(*node.Node){r.c.Kill, func(n *node.Node) { r.c.Isolate(n) }})(struck)
	if former != nil {
		_, err := r.c.TryRestart(former)
		r.c.Must(err)
	}
	r.hold(testcluster.Between(r.rand, 3*time.Second, 15*time.Second))
}
