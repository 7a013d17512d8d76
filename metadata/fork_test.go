package metadata

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/testkit/committed"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// twoHistories returns two stopped clusters of four nodes, which have a common past and then went their own ways for so
// many changes. idle is the node that does not vote.
func twoHistories(t *testing.T, first, second int) (a, b image, idle ring.NodeID) {
	common := longHistory(t, 4, func(_ *healing, nodes []*node) {
		idle = without([]ring.NodeID{nth(1), nth(2), nth(3)}, voterFlags(nodes[0].store.State()))[0]
	})
	branch := func(name string, changes int) (saved image) {
		dir := testenv.MemoryDir(t)
		simulate(t, func(_ *testing.T, c *cluster) {
			h := newHealing(c)
			h.load(common)
			fourNodes.start(h)
			for i := range changes {
				h.leader().propose(Bucket(name, wire.BucketChange{Siblings: new(i%2 == 0)}))
			}
			newest := h.leader().store.State().Epoch
			for _, n := range h.all() {
				n.await("last change", func(st *State) bool { return st.Epoch == newest })
			}
			saved = h.save(dir)
		})
		return saved
	}
	return branch("first", first), branch("second", second), idle
}

var fourNodes = &lossScene{lossCase: lossCase{size: 4}}

// takeState gives a node of one image the state.json that it has in another.
func (to image) takeState(t *testing.T, from image, id ring.NodeID) {
	text, err := os.ReadFile(filepath.Join(from.dir, string(id), stateFile))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(to.dir, string(id), stateFile), text, 0o600))
}

// Raft's logs have the second history, and some nodes' States the first. Each node learns of that, also after a restart of all,
// refuses changes, and keeps the State that it had.
func TestForkIsDetected(t *testing.T) {
	testenv.Long(t)
	everyNode := func(ring.NodeID, ring.NodeID) bool { return true }
	onlyIdle := func(id, idle ring.NodeID) bool { return id == idle }
	for name, c := range map[string]struct {
		first, second int
		keepsFirst    func(id, idle ring.NodeID) bool
		evidence      string
	}{
		"the log is behind":        {9, 3, everyNode, "although epoch"},
		"the log has caught up":    {3, 3, everyNode, "two different versions"},
		"the log has overtaken":    {3, 9, everyNode, "two different versions"},
		"a member outside of raft": {3, 3, onlyIdle, "have different versions"},
		"such a member is ahead":   {9, 3, onlyIdle, "although epoch"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b, idle := twoHistories(t, c.first, c.second)
			var kept []ring.NodeID
			for id := range b.marks {
				if c.keepsFirst(id, idle) {
					b.takeState(t, a, id)
					kept = append(kept, id)
				}
			}
			simulate(t, func(t *testing.T, cl *cluster) {
				h := newHealing(cl)
				h.load(b)
				for range 2 {
					h.applied = committed.Log{}
					fourNodes.start(h)
					h.wantFork(c.evidence)
					for _, id := range kept {
						if _, ok := h.find(id).store.State().Buckets["first"]; !ok {
							t.Errorf("%s has given up its history", id)
						}
					}
					for _, n := range h.all() {
						n.kill()
					}
				}
			})
		})
	}
}

func (h *healing) wantFork(evidence string) {
	h.t.Helper()
	for _, n := range h.all() {
		h.eventually("fork known to "+n.Name(), func() bool { return n.store.Fork() != "" })
		err := n.store.Propose(h.t.Context(), Bucket("late", wire.BucketChange{Siblings: new(true)}))
		if !errors.Is(err, &wire.Error{Code: wire.Unavailable}) || !strings.Contains(err.Error(), evidence) {
			h.t.Errorf("a change through %s: %v", n.Name(), err)
		}
	}
	// A node of release 8 knows of no fork, and passes a change on to the leader.
	leader := h.leader()
	if _, err := h.all(leader)[0].store.proposeAt(h.t.Context(), Bucket("late", wire.BucketChange{Siblings: new(true)}), leader.id, 0); err == nil {
		h.t.Error("the leader takes a change")
	}
}

// The digest does not depend on how a State has reached the node, and its form is released.
func TestDigestIsStable(t *testing.T) {
	st := Birth(testMember("n1"), 8, 3)
	st, err := step(st, new(Bucket("b", wire.BucketChange{Siblings: new(true), R: new(wire.Quorum(2))})))
	must(t, err)
	text, err := st.Encode()
	must(t, err)
	decoded, err := Decode(text)
	must(t, err)
	want := digest{Epoch: 2, Placement: 0x4a38162, Rest: 0x41f1fc29}
	if st.digest() != want || decoded.digest() != want {
		t.Errorf("%#v, and decoded %#v", st.digest(), decoded.digest())
	}
}

// A leader whose FSM lags hears of a State that it has not applied, and checks its log again. If that check times out, the
// leader must repeat it, although the FSM has caught up with that State meanwhile.
func TestLeaderOutlastsASlowCheckOfItsLog(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		stalls := make(chan time.Duration, 2) // of n1's next commands
		c.tune = func(cfg *Config) {
			if cfg.Self.ID != nth(0) {
				return
			}
			cfg.Applied = func(uint64, uint64) {
				if len(stalls) > 0 {
					time.Sleep(<-stalls)
				}
			}
		}
		nodes := c.grow(8, 3)
		leader, follower := nodes[0], nodes[1]
		stalls <- time.Second
		stalls <- 2 * leader.store.waits.rpc
		for _, command := range []Command{Bucket("first", wire.BucketChange{Siblings: new(true)}), Confirm()} {
			text, err := json.Marshal(command.stamped())
			must(t, err)
			leader.store.raft().Apply(text, 0)
		}
		follower.await("change", func(st *State) bool { return st.Buckets["first"].Siblings })
		_, err := follower.store.probe(leader.id)
		must(t, err)

		must(t, leader.store.raft().Barrier(0).Error()) // the stalls are over
		follower.propose(Bucket("second", wire.BucketChange{Siblings: new(true)}))
	})
}

// A node that has left keeps the users that it knew, so its State differs from the members'. That proves nothing, even if its
// call arrives when it is a member again.
func TestStateOfAFormerMemberIsNoFork(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n1 := c.grow(8, 1)[0]
		n1.propose(StageJoin(testMember("n2")))
		staged := n1.store.State()
		_, token := auth.NewToken("app")
		n1.propose(AddUser("app", auth.Grant{Role: auth.Read}, token, time.Now()), ClearPlan())
		n2 := c.start("n2", staged)
		n2.status(n2.id, StatusLeft)
		call, err := json.Marshal(watchCall{Probe: true, Digest: n2.store.digest()})
		must(t, err)

		n1.propose(StageJoin(testMember("n2")))
		_, err = n1.store.Serve(t.Context(), wire.OpWatch, n2.id, 0, call)
		must(t, err)
		if evidence := n1.store.Fork(); evidence != "" {
			t.Fatal(evidence)
		}
	})
}
