package metadata

import (
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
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

	// Behind has the watermarks of the services for which those above do not hold; nil if there are none. A service
	// falls behind while its replicas cannot be compared, or an import may still bring its older records. Afterwards its
	// watermarks rise by the usual two steps, and its entry is dropped. The pointer keeps Floor comparable.
	Behind *map[string]Floor `json:"behind,omitempty"`
}

func (f Floor) behind() map[string]Floor {
	if f.Behind == nil {
		return nil
	}
	return *f.Behind
}

// Of returns the watermarks of one service.
func (f Floor) Of(service string) Floor {
	if own, ok := f.behind()[service]; ok {
		return own
	}
	return Floor{Time: f.Time, Reap: f.Reap}
}

// Lowest returns the watermarks that all services have reached.
func (f Floor) Lowest() Floor {
	lowest := f.Of(lack.Others)
	for _, own := range f.behind() {
		lowest = Floor{Time: min(lowest.Time, own.Time), Reap: min(lowest.Reap, own.Reap)}
	}
	return lowest
}

// WatermarksByService reports whether services may have watermarks of their own.
func (s *State) WatermarksByService() bool { return s.Used[lack.WatermarksCapability] > 0 }

// UseWatermarksByService lets services have watermarks of their own, for good. It fails unless all members support that.
func (s *Store) UseWatermarksByService(ctx context.Context) error {
	return s.Propose(ctx, useCommand(lack.WatermarksCapability, 1))
}

// raised returns f after a comparison of all services but the uncompared, which was begun for time t.
func (s *State) raised(f Floor, t uint64, uncompared []string) (next Floor, changed bool) {
	raise := func(service string) Floor {
		own := f.Of(service)
		to := min(t, s.importFloorOf(service))
		if to <= own.Time || slices.Contains(uncompared, service) {
			return own
		}
		changed = true
		return Floor{Time: to, Reap: own.Time}
	}
	next = raise(lack.Others)
	behind := make(map[string]Floor)
	for _, service := range slices.Concat(slices.Collect(maps.Keys(f.behind())), uncompared, s.importsLate()) {
		if own := raise(service); own != next {
			behind[service] = own
		}
	}
	if len(behind) > 0 {
		next.Behind = &behind
	}
	return next, changed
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
func (s *State) raiseFloors(rises []FloorRise, asked []ring.NodeID, uncompared []string) (bool, error) {
	if len(uncompared) > 0 && !s.WatermarksByService() {
		return false, wire.Errorf(wire.Conflict, "service %s was not compared", uncompared[0])
	}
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
		if next, rose := s.raised(s.Floor(r.Partition), r.Time, uncompared); rose && next.Time >= floors[r.Partition].Time {
			floors[r.Partition] = next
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

// mayRise reports whether the partition still has the replicas that it had at the rise's gen, all are complete, and none of
// them is changing.
func (s *State) mayRise(r *FloorRise) bool {
	if int(r.Partition) >= s.Ring.Q() || s.Ring.Gen(r.Partition) != r.Gen {
		return false
	}
	_, moving := s.Transfer(r.Partition)
	catching := slices.ContainsFunc(s.Ring.Assignments[r.Partition].Replicas, func(x ring.Replica) bool { return x.CatchingUp })
	return !moving && !catching
}
