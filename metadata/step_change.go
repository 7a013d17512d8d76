package metadata

import (
	"errors"
	"maps"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// maxZone bounds a zone's name, in bytes.
const maxZone = 63

// ringImpact is the combined effect of a set of changes on the ring.
type ringImpact struct {
	claims     bool                 // shares must be recomputed
	successors map[ring.NodeID]bool // nodes that take over exactly the slots of another
	lost       map[ring.NodeID]bool // nodes removed without handoff
}

// applyAll applies all changes to s, a fresh copy that is discarded on error.
//
// If shares change, a rebalance is due afterwards. If slots only pass to successors, the target is set
// here and nothing else moves.
func (s *State) applyAll(changes []Change) error {
	u := &ringImpact{successors: make(map[ring.NodeID]bool), lost: make(map[ring.NodeID]bool)}
	for i := range changes {
		if changes[i].New != "" {
			u.successors[changes[i].New] = true
		}
	}
	for i := range changes {
		if err := s.applyChange(&changes[i], u); err != nil {
			if e, ok := errors.AsType[*wire.Error](err); ok && len(changes) > 1 {
				return wire.Errorf(e.Code, "change %d of %d (%s): %s", i+1, len(changes), changes[i].Words(s.NameOf), e.Message)
			}
			return err
		}
	}
	if err := s.fitResize(len(u.lost) > 0); err != nil {
		return err
	}
	switch inherits := len(u.successors) > 0; {
	case inherits && !u.claims && s.Planned == s.Roster:
		lists := s.Target
		if lists == nil {
			lists = s.Ring.Lists()
		}
		s.Target = s.inherited(lists)
		s.Roster = s.Epoch
		s.Planned = s.Epoch
	case inherits || u.claims:
		s.Roster = s.Epoch
		if len(u.lost) > 0 {
			s.Target = nil // it may name the lost nodes; no transfer begins until the next target
		}
	}
	if len(u.lost) > 0 {
		s.expel(u.lost)
		return s.convertWithout(u.lost)
	}
	return nil
}

func (s *State) applyChange(c *Change, u *ringImpact) error {
	switch c.Kind {
	case ChangeReplicas:
		return s.setReplicas(c.Number, u)
	case ChangePartitions:
		return s.setPartitions(c.Number)
	case ChangeService:
		return s.setServiceReplicas(c.Service, c.Number)
	case changeUnknownFields:
		return s.setUnknownFields(c.Service, c.UnknownFields)
	case ChangeRemoveService:
		return s.removeService(c.Service)
	}
	m, err := s.known(c.Node)
	switch {
	case err != nil:
		return err
	case m.Gone():
		return wire.Errorf(wire.Refused, "%s is no member any more", m.Name)
	case m.Staged && c.Kind != ChangeJoin:
		return stagedOnly(&m)
	}
	switch c.Kind {
	case ChangeJoin:
		m.Staged = false
		if m.Status != StatusJoining {
			return wire.Errorf(wire.Refused, "%s is a member already", m.Name)
		}
		s.setMember(m)
		u.claims = u.claims || !u.successors[m.ID]
	case ChangeLeave:
		return s.plannedLeave(&m, u)
	case ChangeReplace:
		return s.replace(&m, c.New, u)
	case ChangeForceRemove, ChangeForceReplace:
		return s.force(c, &m, u)
	case ChangeDown:
		_, err = s.changeStatus(m.ID, StatusValid, StatusDown)
		return err
	case ChangeWeight:
		return s.setWeight(&m, c.Number, u)
	case ChangeZone:
		return s.setZone(&m, c.Zone, u)
	default:
		return wire.Errorf(wire.NotSupported, "unknown change %q", c.Kind)
	}
	return nil
}

// plannedLeave is leave, except that it refuses a member that is already leaving.
func (s *State) plannedLeave(m *Member, u *ringImpact) error {
	if !m.Stays() {
		return wire.Errorf(wire.Refused, "%s is %s already", m.Name, m.Status)
	}
	u.claims = true
	_, err := s.leave(m.ID)
	return err
}

// replace makes m leave, and gives its slots to id.
func (s *State) replace(m *Member, id ring.NodeID, u *ringImpact) error {
	switch {
	case !m.Stays():
		return wire.Errorf(wire.Refused, "%s is %s already", m.Name, m.Status)
	case m.Status == StatusDown:
		return wire.Errorf(wire.Refused, "%s is marked as down and cannot hand over: start it, or replace it by force, if it is lost", m.Name)
	}
	if err := s.appointSuccessor(m, id); err != nil {
		return err
	}
	m.Status = StatusLeaving
	m.Heir = id
	s.setMember(*m)
	return nil
}

// appointSuccessor checks that id can take over from m, and makes it a full member.
func (s *State) appointSuccessor(m *Member, id ring.NodeID) error {
	successor, err := s.known(id)
	switch {
	case err != nil:
		return err
	case id == m.ID:
		return wire.Errorf(wire.Refused, "%s cannot replace itself", m.Name)
	case successor.Staged:
		return stagedOnly(&successor)
	case successor.Status != StatusJoining && successor.Status != StatusValid:
		return wire.Errorf(wire.Refused, "%s is %s and cannot replace %s: let a new node join for that", successor.Name, successor.Status, m.Name)
	case s.Holds(id) > 0 || s.targeted(id):
		return wire.Errorf(wire.Refused, "%s has slots of its own, or is to get some, and cannot take those of %s: let a new node join for that (staged), or let %s leave",
			successor.Name, m.Name, m.Name)
	case slices.ContainsFunc(s.Members, func(o Member) bool { return o.Heir == id }):
		return wire.Errorf(wire.Refused, "%s replaces another node already", successor.Name)
	}
	successor.Status = StatusValid
	s.setMember(successor)
	return nil
}

// targeted reports whether the target gives id a place.
func (s *State) targeted(id ring.NodeID) bool {
	return slices.ContainsFunc(s.Target, func(list []ring.NodeID) bool { return slices.Contains(list, id) })
}

// force ends the membership of m, which hands nothing over.
func (s *State) force(c *Change, m *Member, u *ringImpact) error {
	if !c.Stopped {
		return wire.Errorf(wire.Refused, "%s of %s: say that it is stopped and stays so (--stopped): while it runs it serves what it has to those who reach it", c.Kind, m.Name)
	}
	if c.Kind == ChangeForceReplace {
		if err := s.appointSuccessor(m, c.New); err != nil {
			return err
		}
	} else {
		if !slices.ContainsFunc(s.Members, func(o Member) bool { return o.ID != m.ID && o.Stays() }) {
			return wire.Errorf(wire.Refused, "%s is the last member that stays: nobody is left to take its slots", m.Name)
		}
		u.claims = true
	}
	u.lost[m.ID] = true
	gone := formerMember(m)
	gone.Forced = true
	gone.Heir = c.New
	s.setMember(gone)
	return nil
}

// expel takes lost out of every list, and aborts the affected transfers.
func (s *State) expel(lost map[ring.NodeID]bool) {
	was := s.Ring
	s.Ring = s.Ring.Expel(func(id ring.NodeID) bool { return lost[id] }, func(p ring.Partition) ring.NodeID { return s.successorOf(was, p) })
	var open []Transfer
	for i := range s.Transfers {
		t := &s.Transfers[i]
		changed := s.Ring.Gen(t.Partition) != was.Gen(t.Partition)
		if !changed && !lost[t.From] && !lost[t.To] {
			open = append(open, *t)
			continue
		}
		s.Ended = appendBounded(s.Ended, Ended{ID: t.ID, Step: t.Step, Reason: "a node of it is out of the cluster", Epoch: s.Epoch}, endedKept(s.Ring.Q()))
	}
	s.Transfers = open
}

// successorOf returns the new owner of p after all its replicas are lost: the successor of one of them, or
// else the next node clockwise, which was its fallback.
func (s *State) successorOf(was *ring.Ring, p ring.Partition) ring.NodeID {
	for _, x := range was.Assignments[p].Replicas {
		if m, ok := s.Member(x.Node); ok && m.Heir != "" {
			return m.Heir
		}
	}
	for i := 1; i < was.Q(); i++ {
		for _, x := range was.Assignments[(int(p)+i)%was.Q()].Replicas {
			if m, ok := s.Member(x.Node); ok && m.Stays() {
				return x.Node
			}
		}
	}
	i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Stays() })
	return s.Members[i].ID // force has made sure of one
}

// inherited returns lists with departing nodes replaced by their successors.
func (s *State) inherited(lists [][]ring.NodeID) [][]ring.NodeID {
	for i := range s.Members {
		m := &s.Members[i]
		if m.Heir == "" {
			continue
		}
		successor, ok := s.Member(m.Heir)
		if !ok || !successor.Stays() {
			continue
		}
		lists = slices.Clone(lists)
		for p, list := range lists {
			if at := slices.Index(list, m.ID); at >= 0 && !slices.Contains(list, successor.ID) {
				lists[p] = slices.Clone(list)
				lists[p][at] = successor.ID
			}
		}
	}
	return lists
}

func (s *State) setWeight(m *Member, weight int, u *ringImpact) error {
	switch {
	case !m.Stays():
		return wire.Errorf(wire.Refused, "%s is %s: its weight counts no more", m.Name, m.Status)
	case weight < 1 || weight > ring.MaxWeight:
		return wire.Errorf(wire.BadRequest, "weight %d: must be 1 to %d; to take everything from a node, let it leave", weight, ring.MaxWeight)
	}
	u.claims = u.claims || m.Weight != weight
	m.Weight = weight
	s.setMember(*m)
	return nil
}

func (s *State) setZone(m *Member, zone string, u *ringImpact) error {
	switch {
	case !m.Stays():
		return wire.Errorf(wire.Refused, "%s is %s: its zone counts no more", m.Name, m.Status)
	case len(zone) > maxZone || !utf8.ValidString(zone) || slices.ContainsFunc([]rune(zone), func(r rune) bool { return !unicode.IsPrint(r) }):
		return wire.Errorf(wire.BadRequest, "a zone's name is printable text of at most %d bytes", maxZone)
	}
	u.claims = u.claims || m.Zone != zone
	m.Zone = zone
	s.setMember(*m)
	return nil
}

// number returns q as a count, or 0 if it is symbolic.
func number(q wire.Quorum) int {
	if q > wire.MaxQuorum {
		return 0
	}
	return int(q)
}

// setReplicas sets the replica count to n. An increase changes Ring.N at once. A decrease
// changes it only when all lists have shrunk, because services use Ring.N slots.
func (s *State) setReplicas(n int, u *ringImpact) error {
	if n < 1 || n > ring.MaxReplicas {
		return wire.Errorf(wire.BadRequest, "%d replicas: must be 1 to %d", n, ring.MaxReplicas)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Buckets)) {
		props := s.Buckets[name]
		if q := max(number(props.R), number(props.W), number(props.PR), number(props.PW)); q > n {
			return wire.Errorf(wire.Refused, "%d replicas: bucket %q asks for %d answers; change that first", n, name, q)
		}
	}
	if n == s.Wanted() {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.Ring.Policy.Services)) {
		if wanted := s.Ring.Policy.Services[name].Wanted(); wanted > n && n < s.Wanted() {
			return wire.Errorf(wire.Refused, "%d replicas: service %s has %d; run ringcore service set %s replicas=%d first", n, name, wanted, name, n)
		}
	}
	s.Replicas = 0
	if n < s.Ring.N {
		s.Replicas = n
	} else {
		r := *s.Ring
		r.N = n
		s.Ring = &r
	}
	u.claims = true
	return nil
}
