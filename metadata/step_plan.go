package metadata

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// maxPlan bounds State.Plan.
const maxPlan = 256

// stage adds a change to the plan, if the State would allow it after those before.
func (s *State) stage(c *Command) (bool, error) {
	if len(c.Changes) != 1 {
		return false, wire.Errorf(wire.BadRequest, "stage: one change at a time, not %d", len(c.Changes))
	}
	fresh := c.Changes[0]
	if fresh.Kind == ChangeJoin {
		if known, err := s.stageJoin(c.Member, fresh.Node); known || err != nil {
			return false, err
		}
	}
	if slices.Contains(s.Plan, fresh) {
		return false, nil
	}
	staged := slices.DeleteFunc(slices.Clone(s.Plan), func(o Change) bool { return fresh.sameSubject(&o) })
	staged = append(staged, fresh)
	if len(staged) > maxPlan {
		return false, wire.Errorf(wire.Refused, "%d changes are staged, and more cannot: commit or clear them", maxPlan)
	}
	trial := *s
	if err := trial.applyAll(staged); err != nil {
		return false, err
	}
	s.Plan = staged
	return true, nil
}

// stageJoin makes m a staged member. known reports that it is a member already: this is a retry,
// before or after the plan's commit.
func (s *State) stageJoin(m *Member, id ring.NodeID) (known bool, err error) {
	if m == nil || m.ID == "" || m.ID != id || m.Name == "" {
		return false, wire.Errorf(wire.BadRequest, "join: a member needs an id and a name")
	}
	old, ok := s.Member(m.ID)
	switch {
	case ok && !old.Gone():
		return true, nil
	case ok && !old.Home:
		return false, leftForGood(&old)
	}
	return false, s.enroll(m, true)
}

// joinStaged applies a staged member's join now.
func (s *State) joinStaged(m *Member) {
	m.Staged = false
	s.setMember(*m)
	s.Plan = slices.DeleteFunc(slices.Clone(s.Plan), func(c Change) bool { return c.Kind == ChangeJoin && c.Node == m.ID })
	if len(s.Plan) == 0 {
		s.Plan = nil
	}
	s.Roster = s.Epoch
}

// contradiction rejects removing a node that is another's successor in the same plan, since the ring would
// wait for it forever. The leader checks this before proposing c. step does not, because older versions
// would decide differently.
func (s *State) contradiction(c *Command) *wire.Error {
	var changes []Change
	switch {
	case c.Op == opStage:
		changes = slices.Concat(s.Plan, c.Changes)
	case c.Op == opCommitPlan && c.Plan == s.PlanHash():
		changes = s.Plan
	}
	for i := range changes {
		successor := changes[i].New
		if successor == "" {
			continue
		}
		for j := range changes {
			if o := &changes[j]; o.Node == successor && o.removes() {
				return wire.Errorf(wire.Refused, "%s is to take over from %s, and cannot go with the same plan (%s): commit the one, or clear the plan, before the other",
					s.NameOf(successor), s.NameOf(changes[i].Node), o.Words(s.NameOf))
			}
		}
	}
	return nil
}

// clearPlan discards the plan and removes the staged members, which may join again.
func (s *State) clearPlan() (bool, error) {
	if len(s.Plan) == 0 {
		return false, nil
	}
	members := slices.Clone(s.Members)
	for i := range members {
		if members[i].Staged {
			members[i] = formerMember(&members[i])
			members[i].Home = true
		}
	}
	s.Members = members
	s.Plan = nil
	return true, nil
}

// commitPlan applies the plan, if hash is still its PlanHash.
func (s *State) commitPlan(hash string) (bool, error) {
	switch {
	case len(s.Plan) == 0:
		return false, wire.Errorf(wire.Refused, "nothing is staged, so there is nothing to commit")
	case hash != s.PlanHash():
		return false, wire.Errorf(wire.Conflict, "the plan, the members or the ring have changed since that plan was shown: look at the plan again, and commit that")
	}
	changes := s.Plan
	s.Plan = nil
	return true, s.applyAll(changes)
}

// change applies one change at once. Joins have their own command.
func (s *State) change(c *Command) (bool, error) {
	if len(c.Changes) != 1 || c.Changes[0].Kind == ChangeJoin {
		return false, wire.Errorf(wire.BadRequest, "change: one change at a time, and not a join")
	}
	return true, s.applyAll(c.Changes)
}

// profile is the part of a member that a plan depends on.
type profile struct {
	ID     ring.NodeID
	Status MemberStatus
	Zone   string
	Weight int
	Staged bool
	Heir   ring.NodeID
}

func (m *Member) profile() profile {
	return profile{m.ID, m.Status, m.Zone, m.Weight, m.Staged, m.Heir}
}

// PlanHash is a hash of a plan's inputs: the staged changes, the roster and the ring. CommitPlan
// compares it, to detect a change since the State was read. It is empty if nothing is staged.
func (s *State) PlanHash() string {
	if len(s.Plan) == 0 {
		return ""
	}
	basis := struct {
		Cluster     string
		Plan        []Change
		Roster      ring.Epoch
		N, Replicas int
		Members     []profile
		Gens        []ring.Gen // with the partition, each determines a list
	}{Cluster: s.ClusterID, Plan: s.Plan, Roster: s.Roster, N: s.Ring.N, Replicas: s.Replicas}
	for i := range s.Members {
		basis.Members = append(basis.Members, s.Members[i].profile())
	}
	for p := range s.Ring.Assignments {
		basis.Gens = append(basis.Gens, s.Ring.Gen(ring.Partition(p)))
	}
	return hashOf(basis)
}

// PlanBasis is a hash of what the reader of a plan relies on: the staged changes, the members with a
// share, the replica count, the members marked down, and the partitions that a forced change loses.
// Progress of already committed transfers does not change it, even when that completes a join or leave.
func (s *State) PlanBasis() string {
	if len(s.Plan) == 0 {
		return ""
	}
	basis := struct {
		Cluster string
		Plan    []Change
		Roster  ring.Epoch
		Wanted  int
		Members []profile
		Lost    []int // lost partitions, for each replica count of a service
	}{Cluster: s.ClusterID, Plan: s.Plan, Roster: s.Roster, Wanted: s.Wanted()}
	for i := range s.Members {
		m := s.Members[i].profile()
		switch {
		case m.Staged:
		case !s.Members[i].Stays(): // Roster covers this change
			continue
		case m.Status == StatusJoining:
			m.Status = StatusValid
		}
		basis.Members = append(basis.Members, m)
	}
	if out := forcedOut(s.Plan); len(out) > 0 {
		for n := range s.Wanted() {
			none, _, _ := s.copiesLeft("", n+1, out, nil)
			basis.Lost = append(basis.Lost, none)
		}
	}
	return hashOf(basis)
}

func hashOf(basis any) string {
	b, err := json.Marshal(basis)
	if err != nil {
		panic(err) // strings and numbers
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:12])
}

// Wanted is how many replicas the cluster is to keep of each partition.
func (s *State) Wanted() int {
	if s.Replicas > 0 {
		return s.Replicas
	}
	return s.Ring.N
}

// finishTarget clears a target that is reached, and completes a decrease of the replica count.
func (s *State) finishTarget() {
	s.Target = nil
	if s.Replicas > 0 {
		r := *s.Ring
		r.N = s.Replicas
		s.Ring = &r
		s.Replicas = 0
	}
}

// formerMember returns the record kept of a member that has left: id and name, but no addresses.
func formerMember(m *Member) Member {
	return Member{
		ID: m.ID, Name: m.Name, Zone: m.Zone, Weight: m.Weight,
		Status: StatusLeft, Incarnation: m.Incarnation, Version: m.Version,
	}
}

func stagedOnly(m *Member) error {
	return wire.Errorf(wire.Refused, "the join of %s is staged only: commit the plan, or clear it", m.Name)
}
