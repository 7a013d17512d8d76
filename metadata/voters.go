package metadata

import (
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
)

// actionKind says how raft's configuration is to change.
type actionKind string

const (
	stay    actionKind = "stay"
	enlist  actionKind = "enlist"  // add listeners (raft's non-voters), which receive the log
	promote actionKind = "promote" // make listeners voters, all of them together
	demote  actionKind = "demote"  // turn voters into listeners
	dismiss actionKind = "dismiss" // take listeners out of raft
	yield   actionKind = "yield"   // hand leadership to nodes[0]
	relieve actionKind = "relieve" // replace long-silent voters by listeners
)

// action is one change of raft's configuration.
type action struct {
	kind  actionKind
	nodes []ring.NodeID
	dead  []ring.NodeID // relieve: the voters to replace, one for each of nodes
}

// electorate is what the leader knows when it decides who votes.
type electorate struct {
	members           []Member
	self              ring.NodeID   // the leader
	voters, listeners []ring.NodeID // raft's configuration
	up                func(ring.NodeID) bool
	silent            func(ring.NodeID) bool // not up for so long that another member should vote instead; may be nil
	stuck             func(ring.NodeID) bool // has long failed to catch up as a listener; may be nil
	lacksEntries      func(ring.NodeID) bool // a listener that may not have the whole log; may be nil
}

// votersFor is how many of n members vote: always odd.
func votersFor(n int) int {
	switch {
	case n >= 7:
		return 5
	case n >= 3:
		return 3
	}
	return 1
}

// nextElectorate returns the next step towards the wanted set of voters. The order keeps a live majority
// throughout: new voters catch up before they vote, they vote before old ones are demoted, and the leader
// goes last, after transferring leadership. Only a dead voter is demoted before its successor is promoted:
// two live voters are a majority of two, but not of four.
func nextElectorate(e electorate) action {
	want := wantedVoters(e)
	lack, surplus := without(want, e.voters), without(e.voters, want)
	if fresh := without(lack, e.listeners); len(fresh) > 0 {
		return action{kind: enlist, nodes: fresh}
	}
	if dead := e.dead(surplus); len(lack) > 0 && len(dead) > 0 {
		n := min(len(lack), len(dead))
		return action{relieve, lack[:n], dead[:n]}
	}
	if len(lack) > 0 {
		return action{kind: promote, nodes: lack}
	}
	if len(surplus) > 0 {
		// Demote unreachable voters first; demoting a live one before them could lose the majority.
		slices.SortStableFunc(surplus, func(a, b ring.NodeID) int { return cmp.Compare(e.usable(a), e.usable(b)) })
		if !slices.Contains(surplus, e.self) {
			return action{kind: demote, nodes: surplus}
		}
		if i := slices.IndexFunc(want, e.up); i >= 0 {
			return action{kind: yield, nodes: want[i : i+1]}
		}
		return action{kind: stay}
	}
	if idle := e.idle(want); len(idle) > 0 {
		return action{kind: dismiss, nodes: idle}
	}
	if own := e.reluctance(e.self); own > 0 {
		successor := func(id ring.NodeID) bool { return e.up(id) && e.reluctance(id) < own }
		if i := slices.IndexFunc(want, successor); i >= 0 {
			return action{kind: yield, nodes: want[i : i+1]}
		}
	}
	if unheard := without(e.stuckMembers(), e.listeners); len(unheard) > 0 { // only a listener can catch up after all
		return action{kind: enlist, nodes: unheard}
	}
	return action{kind: stay}
}

func (e *electorate) isStuck(id ring.NodeID) bool { return e.stuck != nil && e.stuck(id) }

// stuckMembers returns the members that could become voters, if only they caught up.
func (e *electorate) stuckMembers() (ids []ring.NodeID) {
	for i := range e.members {
		if m := &e.members[i]; m.Status == StatusValid && e.up(m.ID) && e.isStuck(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// dead returns the given voters that have long been silent, but only if the live voters are a majority
// without them.
func (e *electorate) dead(of []ring.NodeID) []ring.NodeID {
	up := 0
	for _, id := range e.voters {
		if e.up(id) {
			up++
		}
	}
	if e.silent == nil || 2*up <= len(e.voters) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(of), func(id ring.NodeID) bool { return !e.silent(id) })
}

// reluctance ranks a member as leader: 0 if it is not avoided, 1 if it is slow, 2 if it is about to stop.
func (e *electorate) reluctance(id ring.NodeID) int {
	switch i := slices.IndexFunc(e.members, func(m Member) bool { return m.ID == id }); {
	case i < 0 || !e.members[i].Avoided():
		return 0
	case !e.members[i].Draining:
		return 1
	}
	return 2
}

// idle returns the listeners that can be removed. One that is down or lacks entries stays until it has them, or leaves.
// It may be a former voter, which would start elections forever if it never learned of its demotion from the log.
func (e *electorate) idle(want []ring.NodeID) []ring.NodeID {
	return slices.DeleteFunc(without(e.listeners, want), func(id ring.NodeID) bool {
		uninformed := !e.up(id) || e.lacksEntries != nil && e.lacksEntries(id)
		return uninformed && slices.ContainsFunc(e.members, func(m Member) bool {
			return m.ID == id && m.Status != StatusExiting && !m.Gone()
		})
	})
}

// wantedVoters chooses who should vote: the leader, then who votes already, then
// valid members that are up, from zones with few voters first. A voter that is
// down keeps its vote for a while, and for good if no other member can take it.
// A member that is stuck is passed over.
func wantedVoters(e electorate) []ring.NodeID {
	type candidate struct {
		m    *Member
		rank int
	}
	var list []candidate
	total := 0
	for i := range e.members {
		m := &e.members[i]
		if m.Status == StatusExiting || m.Gone() || m.Staged {
			continue
		}
		total++
		if r := candidacy(&e, m); r >= 0 {
			list = append(list, candidate{m, r})
		}
	}
	n := min(votersFor(total), (len(list)-1)|1) // the latter: the largest odd number of candidates
	onlyVotersLeft := len(list) == len(e.voters) && !slices.ContainsFunc(list, func(c candidate) bool { return !slices.Contains(e.voters, c.m.ID) })
	if onlyVotersLeft && len(list) < votersFor(total) && len(e.stuckMembers()) > 0 {
		n = len(list) // an even number waits for the stuck member, since a demotion would leave fewer copies of the log
	}
	zones := make(map[string]int)
	var want []ring.NodeID
	for len(want) < n && len(list) > 0 {
		best := slices.MinFunc(list, func(a, b candidate) int {
			return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(zones[a.m.Zone], zones[b.m.Zone]), cmp.Compare(a.m.ID, b.m.ID))
		})
		want = append(want, best.m.ID)
		zones[best.m.Zone]++
		list = slices.DeleteFunc(list, func(c candidate) bool { return c.m == best.m })
	}
	return want
}

// candidacy ranks a member as voter, lowest first; -1 if it cannot be one.
func candidacy(e *electorate, m *Member) int {
	up := e.up(m.ID)
	fit := m.Status == StatusValid
	switch {
	case m.ID == e.self && slices.Contains(e.voters, m.ID):
		return 0
	case slices.Contains(e.voters, m.ID) && up:
		return 1
	case slices.Contains(e.voters, m.ID) && len(e.dead([]ring.NodeID{m.ID})) > 0:
		return 5 // after every member that could replace it
	case slices.Contains(e.voters, m.ID):
		return 2
	case e.isStuck(m.ID):
		return -1
	case fit && up && slices.Contains(e.listeners, m.ID):
		return 3
	case fit && up:
		return 4
	}
	return -1
}

// usable is 1 for a member that is up, else 0.
func (e *electorate) usable(id ring.NodeID) int {
	if e.up(id) && slices.ContainsFunc(e.members, func(m Member) bool { return m.ID == id && !m.Gone() }) {
		return 1
	}
	return 0
}

// voterFlags are the members that the State says vote, sorted.
func voterFlags(s *State) []ring.NodeID {
	var ids []ring.NodeID
	for i := range s.Members {
		if s.Members[i].Voter {
			ids = append(ids, s.Members[i].ID)
		}
	}
	return ids
}

// without is a's items that are not in b, in a's order.
func without(a, b []ring.NodeID) []ring.NodeID {
	var out []ring.NodeID
	for _, id := range a {
		if !slices.Contains(b, id) {
			out = append(out, id)
		}
	}
	return out
}

func sorted(ids []ring.NodeID) []ring.NodeID { return slices.Sorted(slices.Values(ids)) }

// VotersWanted returns how many members should vote in raft. Members that are joining or leaving count only while they vote.
func (s *State) VotersWanted() int {
	able := 0
	for i := range s.Members {
		if m := &s.Members[i]; m.Status == StatusValid || m.Voter && m.Status != StatusExiting && !m.Gone() {
			able++
		}
	}
	return votersFor(able)
}
