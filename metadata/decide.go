package metadata

import (
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
)

// view is what the leader knows beside the State when it decides about the ring.
type view struct {
	up      func(ring.NodeID) bool
	stalled func(*Transfer) bool // a node that it needs has been away for too long
	session func() string        // draws a fresh session id

	placing bool // no transfer is to begin; see placeUnused

	services []Service // State.Services; set by decide
}

// decide is the leader's whole policy for the ring: what to propose in State s. An
// empty answer means that there is nothing to do before something changes.
//
//	a member that an operator took for down is seen → up
//	a plan is due → rebalance
//	a transfer is stuck, or its nodes lack a service → abort it; it is begun anew when they can
//	a partition is idle and off its target → begin its next step, within the limits
//	no partition is off its target → settle
func decide(s *State, v view) []Command {
	var cs []Command
	for i := range s.Members {
		if m := &s.Members[i]; m.Status == StatusDown && v.up(m.ID) {
			cs = append(cs, Up(m.ID))
		}
	}
	if s.Planned != s.Roster {
		return append(cs, rebalanceCommand(s.Roster, plan(s)))
	}
	if s.Target == nil && len(s.Transfers) == 0 || s.Resize != nil { // slots move after the switch
		return cs
	}
	v.services = s.Services()
	for i := range s.Transfers {
		t := &s.Transfers[i]
		if blocking := s.Blocking(t.Step, v.services); blocking != nil {
			cs = append(cs, Abort(t, s.NotRunning(blocking...)))
		} else if v.stalled(t) {
			cs = append(cs, Abort(t, "a node that it needs is down"))
		}
	}
	if s.Target == nil || v.placing {
		return cs
	}
	begin, idle := begins(s, v)
	switch {
	case len(begin) > 0:
		cs = append(cs, beginCommand(begin))
	case idle && len(s.Transfers) == 0:
		cs = append(cs, settleCommand())
	}
	return cs
}

// plan computes the lists that the members who stay should have.
func plan(s *State) [][]ring.NodeID {
	var claimants []ring.Claimant
	for i := range s.Members {
		if m := &s.Members[i]; m.Stays() {
			claimants = append(claimants, ring.Claimant{Node: m.ID, Weight: m.Weight, Zone: m.Zone})
		}
	}
	return ring.Claim(claimants, s.Ring.Q(), s.Wanted(), s.inherited(s.Ring.Lists()))
}

// needs are the nodes without which step cannot end: an add is filled from every
// replica, and a drop is merged into every other.
func needs(s *State, step ring.Step) []ring.NodeID {
	var ids []ring.NodeID
	for _, id := range []ring.NodeID{step.From, step.To} {
		if id != "" {
			ids = append(ids, id)
		}
	}
	if step.Kind == ring.StepAdd || step.Kind == ring.StepDrop {
		for _, x := range s.Ring.Assignments[step.Partition].Replicas {
			if !slices.Contains(ids, x.Node) {
				ids = append(ids, x.Node)
			}
		}
	}
	return ids
}

// needsDownNode reports whether a node that step needs is not up.
func (s *State) needsDownNode(step ring.Step, up func(ring.NodeID) bool) bool {
	return slices.ContainsFunc(needs(s, step), func(id ring.NodeID) bool { return !up(id) })
}

// pair is the direction of a transfer: from one node to another. One of the two is
// empty for an added and for a dropped slot.
type pair struct{ from, to ring.NodeID }

// begins picks the transfers to begin now. Pairs of nodes go round-robin, in the order of
// their first partitions, so that the first source's partitions do not fill all the
// receiver's places while the other sources wait. idle is true if no partition without
// an open transfer needs a step.
func begins(s *State, v view) (begin []Transfer, idle bool) {
	waiting := make(map[pair][]ring.Step)
	var rotation []pair
	idle = true
	for p := range ring.Partition(s.Ring.Q()) {
		if _, open := s.Transfer(p); open {
			continue
		}
		next, more := s.nextStep(p)
		if !more {
			continue
		}
		idle = false
		if s.needsDownNode(next, v.up) || s.awaitsConversion(next) || s.Blocking(next, v.services) != nil {
			continue
		}
		x := pair{next.From, next.To}
		if waiting[x] == nil {
			rotation = append(rotation, x)
		}
		waiting[x] = append(waiting[x], next)
	}
	load := newLoad(s, v)
	for len(rotation) > 0 {
		var again []pair // a pair drops out when it can begin no more
		for _, x := range rotation {
			if len(waiting[x]) == 0 || !load.hasRoom(x) {
				continue
			}
			load.count(x)
			begin = append(begin, Transfer{ID: v.session(), Step: waiting[x][0]})
			waiting[x] = waiting[x][1:]
			again = append(again, x)
		}
		rotation = again
	}
	return begin, idle
}

// load counts the open transfers of each node and pair.
type load struct {
	s       *State
	in, out map[ring.NodeID]int
	pairs   map[pair]int
}

// newLoad counts the open transfers, except those waiting for a down node: they use no resources
// and must not block others.
func newLoad(s *State, v view) *load {
	l := &load{s: s, in: make(map[ring.NodeID]int), out: make(map[ring.NodeID]int), pairs: make(map[pair]int)}
	for i := range s.Transfers {
		if step := s.Transfers[i].Step; !s.needsDownNode(step, v.up) {
			l.count(pair{step.From, step.To})
		}
	}
	return l
}

func (l *load) count(x pair) {
	l.pairs[x]++
	if x.to != "" {
		l.in[x.to]++
	}
	if x.from != "" {
		l.out[x.from]++
	}
}

// hasRoom reports whether both nodes have room for another transfer.
func (l *load) hasRoom(x pair) bool {
	from, to := l.s.LimitsOf(x.from), l.s.LimitsOf(x.to)
	switch {
	case x.to != "" && l.in[x.to] >= to.In, x.from != "" && l.out[x.from] >= from.Out:
		return false
	case x.to != "" && x.from != "" && l.pairs[x] >= min(from.Pair, to.Pair):
		return false
	}
	return true
}
