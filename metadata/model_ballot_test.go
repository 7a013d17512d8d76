package metadata

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The model of one ballot among three members, in every order of their votes, their reports, crashes, and the departure
// of the third, which has no slots. step and vote.permits are the real ones. A member may act at any time, however old
// its State is, and raft may stop for ever.

// ballotMutant is a wrong protocol; the zero value is the right one.
type ballotMutant struct {
	forgetsPromise, forgetsAbandoning, abandonsAlone, reportsFirst, outlastsMembers bool
}

type ballotState struct {
	raft     *State
	votes    [3]vote
	reported [3]bool // its last word is on its way, and may arrive at any time
	served   bool    // a member has taken a write since it voted
}

type ballotModel struct {
	ballotMutant
	ballot ring.Epoch
	first  *State
	known  map[string]*State // so that States that act alike are one
}

func (m *ballotModel) apply(s *State, c Command) *State {
	before := s
	if m.outlastsMembers && c.Op == opLeft { // fitBallot does not see the change
		before = new(*s)
		before.Members = slices.DeleteFunc(slices.Clone(s.Members), func(x Member) bool { return x.ID == c.Node })
		c = Command{Op: opConfirm}
	}
	c.At = 1
	next, _ := step(before, &c)
	key := fmt.Sprint(next.Ring.Q(), next.Ring.Try(), next.Ring.Policy.Placed != 0, next.admitted())
	if next.Resize != nil {
		key += fmt.Sprint(next.ResizePending())
	}
	if m.known[key] == nil {
		m.known[key] = next
	}
	return m.known[key]
}

// local returns what s may become without raft.
func (m *ballotModel) local(s ballotState) (all []ballotState) {
	promise, abandon := vote{Ballot: m.ballot, Promised: true}, vote{Ballot: m.ballot, Abandoned: true}
	for i, v := range s.votes {
		if next := s; v.permits(promise, false) {
			next.votes[i] = promise
			all = append(all, next)
		}
		if next := s; v == promise || m.reportsFirst && v != abandon {
			next.reported[i] = true
			all = append(all, next)
		}
		if next := s; v.permits(abandon, m.abandonsAlone || slices.Contains(s.votes[:], abandon)) {
			next.votes[i], next.served = abandon, true
			all = append(all, next)
		}
		if next := s; m.forgetsPromise && v == promise || m.forgetsAbandoning && v == abandon { // it restarts
			next.votes[i] = vote{}
			all = append(all, next)
		}
	}
	return all
}

// commits returns what raft may make of s.
func (m *ballotModel) commits(s ballotState) (all []ballotState) {
	commands := []Command{leftCommand(nodeID("c"))}
	for i, reported := range s.reported {
		if reported && m.first.Resize != nil {
			commands = append(commands, ResizeDone(modelNodeID(i), m.first.Resize.Basis, 0))
		}
	}
	if s.raft.allAdmitted(func(id ring.NodeID) bool {
		return s.reported[slices.Index([]ring.NodeID{nodeID("a"), nodeID("b"), nodeID("c")}, id)]
	}) {
		commands = append(commands, Command{Op: opPlace, Basis: m.ballot, Partitions: []ring.Partition{1}})
	}
	for _, c := range commands {
		next := s
		next.raft = m.apply(s.raft, c)
		all = append(all, next)
	}
	return all
}

// reachable returns all that follows from s.
func reachable(s ballotState, moves ...func(ballotState) []ballotState) []ballotState {
	all, seen := []ballotState{s}, map[ballotState]bool{s: true}
	for i := 0; i < len(all); i++ {
		for _, move := range moves {
			for _, next := range move(all[i]) {
				if !seen[next] {
					seen[next], all = true, append(all, next)
				}
			}
		}
	}
	return all
}

// check returns the promise that the protocol breaks, if any.
func (m *ballotModel) check() string {
	allServe := func(s ballotState) bool {
		return !slices.ContainsFunc(s.votes[:], func(v vote) bool { return !v.Abandoned })
	}
	succeeds := false
	for _, s := range reachable(ballotState{raft: m.first}, m.local, m.commits) {
		committed := s.raft.Ring.Q() != m.first.Ring.Q() || s.raft.Ring.Policy.Placed != 0
		bound := !slices.ContainsFunc(s.votes[:], func(v vote) bool { return !v.Promised })
		switch succeeds = succeeds || committed; {
		case committed && s.served:
			return fmt.Sprintf("committed, and a member has served by the old ring: %+v", s.votes)
		case !bound && !slices.ContainsFunc(reachable(s, m.local), allServe):
			return fmt.Sprintf("requests wait for raft, though not all have promised: %+v", s.votes)
		}
	}
	if !succeeds {
		return "the ballot never commits"
	}
	return ""
}

// No ballot commits after a member has served by the old ring, and all can serve again without raft unless all have
// promised. Each wrong protocol breaks that.
func TestBallotModel(t *testing.T) {
	testenv.Long(t)
	exiting := func(s *State) *State {
		c := testMember("c")
		c.Status = StatusExiting
		s = new(*s)
		s.setMember(c)
		return s
	}
	resize, placing := planStory(t, 2, "a", "b"), planStory(t, 2, "a")
	resize.s = exiting(resize.s)
	resize.must(Make(partitions(32)))
	for range 3 {
		resize.finishPhase(0)
	}
	placing.must(Join(testMember("b")))
	placing.must(rebalanceCommand(placing.s.Roster, plan(placing.s)))
	placing.s = exiting(placing.s)
	placing.must(Command{Op: opPlacing})
	for name, first := range map[string]*State{"resize": resize.s, "placing": placing.s} {
		for _, x := range []ballotMutant{{}, {forgetsPromise: true}, {forgetsAbandoning: true}, {abandonsAlone: true}, {reportsFirst: true}, {outlastsMembers: true}} {
			m := ballotModel{ballotMutant: x, ballot: first.Ring.Try(), first: first, known: map[string]*State{}}
			if broken := m.check(); (broken == "") != (x == ballotMutant{}) {
				t.Errorf("%s, %+v: %q", name, x, broken)
			}
		}
	}
}
