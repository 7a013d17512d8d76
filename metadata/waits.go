package metadata

import (
	"maps"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Wait lists the partitions that are blocked by one down node.
type Wait struct {
	Node       ring.NodeID
	Partitions []ring.Partition // whose next step needs it, under way or not; ascending
}

// Waits returns the down nodes that block some partition's next step, sorted by id. Steps that
// do not need them continue.
func (s *State) Waits(up func(ring.NodeID) bool) []Wait {
	waiting := make(map[ring.NodeID][]ring.Partition)
	for p := range ring.Partition(s.Ring.Q()) {
		step, more := s.pending(p)
		if !more {
			continue
		}
		for _, id := range needs(s, step) {
			if !up(id) {
				waiting[id] = append(waiting[id], p)
			}
		}
	}
	waits := make([]Wait, 0, len(waiting))
	for _, id := range slices.Sorted(maps.Keys(waiting)) {
		waits = append(waits, Wait{id, waiting[id]})
	}
	return waits
}

// pending is the step that p is at, or the next one that it is to make.
func (s *State) pending(p ring.Partition) (ring.Step, bool) {
	if t, open := s.Transfer(p); open {
		return t.Step, true
	}
	if s.Target == nil {
		return ring.Step{}, false
	}
	return s.nextStep(p)
}

// Moves reports whether a step of p is under way, or is to come.
func (s *State) Moves(p ring.Partition) bool {
	_, more := s.pending(p)
	return more
}

// WaitingSteps counts the steps towards the target that have not begun.
func (s *State) WaitingSteps() int {
	if s.Planned != s.Roster {
		return 1 // a lower bound: the target is about to be computed
	}
	return len(s.PendingSteps())
}

// PendingSteps lists the steps towards the target that have not begun.
func (s *State) PendingSteps() (all []ring.Step) {
	for i, target := range s.Target {
		p := ring.Partition(i)
		steps := ring.StepsTo(p, s.Ring.Assignments[p].Replicas, target)
		if t, open := s.Transfer(p); open && len(steps) > 0 && steps[0] == t.Step {
			steps = steps[1:]
		}
		all = append(all, steps...)
	}
	return all
}
