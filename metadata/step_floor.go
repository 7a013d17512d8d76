package metadata

import (
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Floor holds the tombstone GC watermarks that anti-entropy has established for one partition,
// as times of stamps.
type Floor struct {
	// Time: every older write has reached all its replicas, and no hint holds one. A replica without
	// a record for a key rejects anything older.
	Time uint64 `json:"t"`
	// Reap is the previous Time, which every replica knew before the latest comparison. Tombstones
	// below it may be collected.
	Reap uint64 `json:"reap,omitempty"`
}

// FloorRise asks to raise one partition's floor.
type FloorRise struct {
	Partition ring.Partition `json:"p"`
	Gen       ring.Gen       `json:"gen"` // of the replicas that have compared
	Time      uint64         `json:"t"`
}

// Floor is the floor of p.
func (s *State) Floor(p ring.Partition) Floor {
	if int(p) >= len(s.Floors) {
		return Floor{}
	}
	return s.Floors[p]
}

// raiseFloors raises those floors whose replicas are still the ones that have
// compared. It is a Conflict if the members are not the ones that were asked.
func (s *State) raiseFloors(rises []FloorRise, asked []ring.NodeID) (bool, error) {
	if err := s.allAsked(asked); err != nil {
		return false, err
	}
	floors := slices.Clone(s.Floors)
	if floors == nil {
		floors = make([]Floor, s.Ring.Q())
	}
	changed := false
	for _, r := range rises {
		if !s.mayRise(&r) {
			continue
		}
		r.Time = s.importFloor(r.Time)
		if f := &floors[r.Partition]; r.Time > f.Time {
			*f = Floor{Time: r.Time, Reap: s.Floor(r.Partition).Time}
			changed = true
		}
	}
	if !changed {
		return false, wire.Errorf(wire.Conflict, "none of %d floors may rise", len(rises))
	}
	s.Floors = floors
	return true, nil
}

// allAsked fails unless every member confirmed the watermark. A member that was not asked may hold older
// hints, and a leaving one may have passed its hints to a member that had already answered.
func (s *State) allAsked(asked []ring.NodeID) error {
	for i := range s.Members {
		m := &s.Members[i]
		was := slices.Contains(asked, m.ID)
		switch {
		case m.Gone() && was, m.Status == StatusLeaving, m.Status == StatusExiting:
			return wire.Errorf(wire.Conflict, "%s is %s: what it kept may be with another", m.Name, m.Status)
		case !m.Gone() && !was:
			return wire.Errorf(wire.Conflict, "%s was not asked what it keeps", m.Name)
		}
	}
	return nil
}

// mayRise reports whether the partition's replicas are those of the rise's gen, all
// complete, and none of them is changing.
func (s *State) mayRise(r *FloorRise) bool {
	if int(r.Partition) >= s.Ring.Q() || s.Ring.Gen(r.Partition) != r.Gen {
		return false
	}
	_, moving := s.Transfer(r.Partition)
	catching := slices.ContainsFunc(s.Ring.Assignments[r.Partition].Replicas, func(x ring.Replica) bool { return x.CatchingUp })
	return !moving && !catching
}
