package metadata

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// TestRecoveringMemberIsAdmittedWithoutALeader: a member that follows a recovery gets a State from
// any node while nobody leads; nobody else does, nor one that is no member there.
func TestRecoveringMemberIsAdmittedWithoutALeader(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n1 := c.grow(8, 1)[0]
		n2 := c.join("n2", n1)
		n2.settled(2, 1)
		n1.kill()
		admit := func(name string, follow bool) (*State, error) {
			reply, err := n2.store.Admit(t.Context(), JoinRequest{Member: testMember(name), Follow: follow})
			if err != nil {
				return nil, err
			}
			return Decode(reply.State)
		}
		for _, x := range []struct {
			name   string
			follow bool
		}{{"n1", false}, {"stranger", true}} {
			if _, err := admit(x.name, x.follow); !errors.Is(err, &wire.Error{Code: wire.Unavailable}) {
				t.Errorf("%s, follows %t: %v", x.name, x.follow, err)
			}
		}
		if st, err := admit("n1", true); err != nil || st.Epoch != n2.store.State().Epoch || st.GossipKey == nil {
			t.Errorf("a member that follows: %+v, %v", st, err)
		}
	})
}

// TestFollowingChangesNoMembership: who follows a recovery gets a State and nothing else, whatever it is there.
func TestFollowingChangesNoMembership(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n1 := c.grow(8, 1)[0]
		admit := func(req JoinRequest) (*State, error) {
			t.Helper()
			reply, err := n1.store.Admit(t.Context(), req)
			if err != nil {
				return nil, err
			}
			return Decode(reply.State)
		}
		if _, err := admit(JoinRequest{Member: testMember("n4"), Staged: true}); err != nil {
			t.Fatal(err)
		}
		before := n1.store.State()
		if st, err := admit(JoinRequest{Member: testMember("n4"), Follow: true}); err != nil || !cmp.Equal(st.Plan, before.Plan) || !cmp.Equal(st.Members, before.Members) {
			t.Errorf("a staged member follows: %+v, %v", st, err)
		}
		if st, err := admit(JoinRequest{Member: testMember("stranger"), Follow: true}); !errors.Is(err, &wire.Error{Code: wire.Refused}) || !cmp.Equal(n1.store.State().Members, before.Members) {
			t.Errorf("a stranger follows: %+v, %v", st, err)
		}
		n1.propose(ClearPlan())
		st, err := admit(JoinRequest{Member: testMember("n4"), Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		if m, _ := st.Member(nodeID("n4")); !m.Gone() || !m.Home {
			t.Errorf("one whose join was cleared follows, and is %s, home %t", m.Status, m.Home)
		}
	})
}

// Nodes outside of raft learn of the leader from each other. They must not keep a leader alive that none has heard from.
func TestHearsayOfALeaderExpires(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.grow(8, 2)
		nodes[0].kill()
		outside := nodes[1].store
		outside.hear(nodes[0].id, time.Now())
		if leader, _ := outside.Leader(); leader != nodes[0].id {
			t.Fatalf("the leader is %q", leader)
		}
		c.eventually("end of the hearsay", func() bool {
			_, known := outside.Leader()
			return !known
		})
	})
}
