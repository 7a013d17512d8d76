package metadata

import (
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// join admits m as joining.
func (s *State) join(m *Member) (bool, error) {
	if m == nil || m.ID == "" || m.Name == "" {
		return false, wire.Errorf(wire.BadRequest, "join: a member needs an id and a name")
	}
	if why := s.fits(m); why != "" {
		return false, wire.Errorf(wire.Refused, "%s", why)
	}
	if old, ok := s.Member(m.ID); ok {
		switch {
		case old.Gone() && !old.Home:
			return false, leftForGood(&old)
		case old.Staged: // join now instead of with the plan
			s.joinStaged(&old)
			return true, nil
		case !old.Gone():
			return s.address(m)
		}
	}
	if err := s.enroll(m, false); err != nil {
		return false, err
	}
	s.Roster = s.Epoch
	return true, nil
}

func leftForGood(m *Member) error {
	return wire.Errorf(wire.Refused, "node %s (%s) has left this cluster; to come back as a new node, start it with --join and another, empty data directory", m.ID, m.Name)
}

// enroll makes m a joining member.
func (s *State) enroll(m *Member, staged bool) error {
	if err := s.nameFree(m); err != nil {
		return err
	}
	fresh := *m
	fresh.Status = StatusJoining
	fresh.Voter = false
	fresh.Weight = max(m.Weight, 1)
	fresh.Staged = staged
	fresh.Home = false
	fresh.Forced = false
	fresh.Heir = ""
	s.setMember(fresh)
	return nil
}

// nameFree refuses a name that another member bears.
func (s *State) nameFree(m *Member) error {
	other, ok := s.MemberByName(m.Name)
	switch {
	case !ok || other.ID == m.ID || other.Gone():
		return nil
	case other.Addr == m.Addr:
		return wire.Errorf(wire.Refused,
			"the name %q belongs to node %s, which was at this address, and this is another node: its data directory is new. Start it with "+
				"the old directory or another --name; if the old one is lost for good, it joins at its next start once you have asked a member: ringcore cluster force-remove %s --stopped --commit",
			m.Name, other.ID, m.Name)
	default:
		return wire.Errorf(wire.Refused,
			"the name %q is in use by node %s at %s; start this node with another --name, or let that one leave first; "+
				"if that one is lost for good, ask a member: ringcore cluster force-remove %s --stopped --commit",
			m.Name, other.ID, other.Addr, m.Name)
	}
}

// address updates a member's profile from m. It leaves zone and weight alone.
func (s *State) address(m *Member) (bool, error) {
	if m == nil {
		return false, wire.Errorf(wire.BadRequest, "address: no member given")
	}
	old, err := s.known(m.ID)
	if err != nil {
		return false, err
	}
	if old.Gone() {
		return false, wire.Errorf(wire.Refused, "node %s (%s) has left this cluster", m.ID, old.Name)
	}
	if m.Incarnation < old.Incarnation {
		return false, wire.Errorf(wire.Conflict, "node %s has started again since: incarnation %d, now %d",
			m.ID, m.Incarnation, old.Incarnation)
	}
	if why := s.fits(m); why != "" {
		return false, wire.Errorf(wire.NotSupported, "%s", why)
	}
	if sameProfile(&old, m) && m.Incarnation == old.Incarnation {
		return false, nil
	}
	if err := s.nameFree(m); err != nil {
		return false, err
	}
	old.setProfile(m)
	s.setMember(old)
	return true, nil
}

// leave turns a member that stays into one that hands over.
func (s *State) leave(id ring.NodeID) (bool, error) {
	m, err := s.known(id)
	if err == nil && m.Staged {
		return false, stagedOnly(&m)
	}
	if err != nil || !m.Stays() {
		return false, err // leaving already, or gone
	}
	if !slices.ContainsFunc(s.Members, func(o Member) bool { return o.ID != id && o.Stays() }) {
		return false, wire.Errorf(wire.Refused,
			"%s is the last member: nobody is left to take over its data; to end the cluster, stop the node", m.Name)
	}
	m.Status = StatusLeaving
	s.setMember(m)
	s.Roster = s.Epoch
	return true, nil
}

// exit turns a leaving member that owns nothing into an exiting one.
func (s *State) exit(id ring.NodeID) (bool, error) {
	m, err := s.known(id)
	if err != nil {
		return false, err
	}
	if m.Status == StatusExiting || m.Gone() {
		return false, nil
	}
	if m.Status != StatusLeaving {
		return false, wire.Errorf(wire.Refused, "%s is %s, not leaving", m.Name, m.Status)
	}
	if s.Planned != s.Roster {
		return false, wire.Errorf(wire.Conflict, "%s: the plan without it is not made yet", m.Name)
	}
	if n := s.Holds(id); n > 0 {
		return false, wire.Errorf(wire.Conflict, "%s still holds %d slots", m.Name, n)
	}
	if slices.ContainsFunc(s.Transfers, func(t Transfer) bool { return t.From == id || t.To == id }) {
		return false, wire.Errorf(wire.Conflict, "%s still takes part in a transfer", m.Name)
	}
	m.Status = StatusExiting
	s.setMember(m)
	return true, nil
}

// left marks an exiting member as left. Its addresses are dropped; its id and name stay.
func (s *State) left(id ring.NodeID) (bool, error) {
	m, err := s.known(id)
	if err != nil || m.Gone() {
		return false, err
	}
	if m.Status != StatusExiting || m.Voter {
		return false, wire.Errorf(wire.Conflict, "%s is %s, voter %t", m.Name, m.Status, m.Voter)
	}
	s.setMember(formerMember(&m))
	return true, nil
}

// changeStatus moves a member between two statuses that change nothing else.
func (s *State) changeStatus(id ring.NodeID, from, to MemberStatus) (bool, error) {
	m, err := s.known(id)
	if err != nil || m.Status == to {
		return false, err
	}
	if m.Status != from {
		return false, wire.Errorf(wire.Refused, "%s is %s, not %s", m.Name, m.Status, from)
	}
	m.Status = to
	s.setMember(m)
	return true, nil
}

// voters writes down which members raft counts.
func (s *State) voters(ids []ring.NodeID) (bool, error) {
	for _, id := range ids {
		if m, err := s.known(id); err != nil {
			return false, err
		} else if m.Gone() {
			return false, wire.Errorf(wire.Conflict, "%s has left and cannot vote", m.Name)
		}
	}
	members := slices.Clone(s.Members)
	changed := false
	for i := range members {
		if v := slices.Contains(ids, members[i].ID); v != members[i].Voter {
			members[i].Voter = v
			changed = true
		}
	}
	s.Members = members
	return changed, nil
}
