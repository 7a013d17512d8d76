package metadata

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A partition that no member has ever used has nothing to transfer, so all such take their target lists at once:
//
//	placing ─▶ each member opens no unused slot any more, and says which partitions it has used ─▶ place
//
// That is a ballot: a member promises before it answers.

const (
	fewPartitions = 64              // so many are moved by transfers within about a second
	placePatience = 5 * time.Second // how long transfers are put off until all members are up and none is open
)

// placer is what the leader remembers of the present target.
type placer struct {
	planned ring.Epoch
	until   time.Time // placing is worth waiting for
}

// placeUnused takes the next step of placing, once for each target. It reports whether transfers should wait.
func (s *Store) placeUnused(p *placer) (wait bool) {
	st := s.State()
	switch {
	case st.Ring.Policy.Placing != 0:
		c := Command{Op: opPlace, Basis: st.Ring.Policy.Placing}
		used := s.cfg.Used(s.ctx, st)
		answered := func(id ring.NodeID) bool {
			_, ok := used[id]
			return ok
		}
		if st.allAdmitted(answered) { // a member that is silent may have used any partition
			c.Partitions = st.unusedToMove(used)
		}
		s.proposeAll([]Command{c})
		return true
	case !st.mayPlace() || st.Format < PolicyVersion || st.Common(MetadataCapability) < ElasticVersion:
		return false // a cluster that uses no newer version may be meant to admit older nodes
	case p.planned != st.Planned:
		*p = placer{planned: st.Planned}
		if s.worthPlacing(st) {
			p.until = time.Now().Add(placePatience)
		}
	}
	if !time.Now().Before(p.until) {
		return false
	}
	if len(st.Transfers) == 0 && st.allAdmitted(s.cfg.Up) {
		p.until = time.Time{}
		s.proposeAll([]Command{{Op: opPlacing}})
	}
	return true
}

// worthPlacing asks the members that are up, without binding them. The first placing brings a metadata version into
// use, so it must save more than a few transfers.
func (s *Store) worthPlacing(st *State) bool {
	least := 1
	if st.Ring.Policy.Placed == 0 {
		least += fewPartitions
	}
	if len(st.unusedToMove(nil)) < least {
		return false
	}
	used := s.cfg.Used(s.ctx, st)
	_, answered := used[s.self]
	return answered && len(st.unusedToMove(used)) >= least
}

// allAdmitted reports whether ok holds for each member that may hold slots.
func (s *State) allAdmitted(ok func(ring.NodeID) bool) bool {
	return len(slices.DeleteFunc(s.admitted(), ok)) == 0
}

// unusedToMove returns the partitions that are off their target, and that no member has used.
func (s *State) unusedToMove(used map[ring.NodeID][]ring.Partition) (unused []ring.Partition) {
	inUse := make(map[ring.Partition]bool)
	for _, partitions := range used {
		for _, p := range partitions {
			inUse[p] = true
		}
	}
	for p := range ring.Partition(s.Ring.Q()) {
		if !inUse[p] && s.Moves(p) {
			unused = append(unused, p)
		}
	}
	return unused
}

// mayPlace reports whether there is a target, and nothing else is changing the slots.
func (s *State) mayPlace() bool {
	return s.Target != nil && s.Planned == s.Roster && s.Ring.Policy.Changed == 0 && !s.Ring.Splitting()
}

// beginPlacing has the members stop opening unused slots. No transfer is open until place.
func (s *State) beginPlacing() (bool, error) {
	if !s.mayPlace() || len(s.Transfers) > 0 || s.Ring.Policy.Placing != 0 {
		return false, wire.Errorf(wire.Conflict, "placing: there is no target, or the slots are changing")
	}
	s.editPolicy().Placing = s.Epoch
	return true, nil
}

// place ends the placing that began at basis. The unused partitions get their target lists, unless those are
// planned anew.
func (s *State) place(basis ring.Epoch, unused []ring.Partition) (bool, error) {
	if basis == 0 || basis != s.Ring.Policy.Placing {
		return false, wire.Errorf(wire.Conflict, "place: the placing of epoch %d has ended", basis)
	}
	policy := s.editPolicy()
	policy.Placing = 0
	if !s.mayPlace() || s.Roster > basis {
		return true, nil
	}
	s.Ring.Assignments = slices.Clone(s.Ring.Assignments)
	for _, p := range unused {
		if int(p) >= s.Ring.Q() {
			return false, wire.Errorf(wire.BadRequest, "place: there is no partition %d", p)
		}
		gen := s.Ring.Gen(p) + 1
		a := ring.Assignment{Gen: gen, Rebuilt: gen}
		for _, id := range s.Target[p] {
			a.Replicas = append(a.Replicas, ring.Replica{Node: id})
		}
		s.Ring.Assignments[p] = a
		policy.Placed = s.Epoch
	}
	return true, nil
}
