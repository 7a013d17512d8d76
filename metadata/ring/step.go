package ring

import (
	"fmt"
	"slices"
)

// StepKind says how a Step changes a list.
type StepKind string

// The kinds of steps.
const (
	StepMove StepKind = "move" // Slot goes from From to To, which is not in the list
	StepSwap StepKind = "swap" // From in Slot and To in Other trade slots; Slot < Other
	StepAdd  StepKind = "add"  // To is appended at Slot; it catches up until the step is committed
	StepDrop StepKind = "drop" // From is removed from Slot, the last one
)

// Step is the smallest change of one partition's list. A list changes by one
// step at a time.
type Step struct {
	Kind      StepKind  `json:"kind"`
	Partition Partition `json:"partition"`
	Slot      int       `json:"slot"`
	Other     int       `json:"other,omitempty"` // swap only
	From      NodeID    `json:"from,omitempty"`  // empty for add
	To        NodeID    `json:"to,omitempty"`    // empty for drop
}

// String describes s for logs and error messages.
func (s Step) String() string {
	switch s.Kind {
	case StepMove:
		return fmt.Sprintf("move slot %d of partition %d from %s to %s", s.Slot, s.Partition, s.From, s.To)
	case StepSwap:
		return fmt.Sprintf("swap slots %d (%s) and %d (%s) of partition %d", s.Slot, s.From, s.Other, s.To, s.Partition)
	case StepAdd:
		return fmt.Sprintf("add slot %d of partition %d on %s", s.Slot, s.Partition, s.To)
	case StepDrop:
		return fmt.Sprintf("drop slot %d of partition %d from %s", s.Slot, s.Partition, s.From)
	}
	return fmt.Sprintf("step of unknown kind %q", string(s.Kind))
}

// NextStep is the next change that leads p's list to target, and false when there
// is none: the list is at its target, has a place that is still catching up, or
// target is empty. It adds first, so that a list is never shorter than it must
// be, then moves, then swaps, then drops from the end.
func NextStep(p Partition, list []Replica, target []NodeID) (Step, bool) {
	if len(target) == 0 || slices.ContainsFunc(list, func(x Replica) bool { return x.CatchingUp }) {
		return Step{}, false
	}
	missing := slices.DeleteFunc(slices.Clone(target), func(n NodeID) bool { return placeIn(list, n) >= 0 })
	switch {
	case len(missing) > 0 && len(list) < len(target):
		return addStep(p, list, target, missing), true
	case len(missing) > 0:
		return moveStep(p, list, target, missing), true
	}
	if s, ok := swapStep(p, list, target); ok {
		return s, true
	}
	if last := len(list) - 1; last >= len(target) {
		return Step{Kind: StepDrop, Partition: p, Slot: last, From: list[last].Node}, true
	}
	return Step{}, false
}

// placeIn is node's place in list, -1 if it has none.
func placeIn(list []Replica, node NodeID) int {
	return slices.IndexFunc(list, func(x Replica) bool { return x.Node == node })
}

// addStep appends the node that target wants in the next place, else the first that is missing.
func addStep(p Partition, list []Replica, target, missing []NodeID) Step {
	to := missing[0]
	if want := target[len(list)]; slices.Contains(missing, want) {
		to = want
	}
	return Step{Kind: StepAdd, Partition: p, Slot: len(list), To: to}
}

// moveStep gives the place of a node that must go to one that must come, to the
// very node that target wants there if possible: that saves a swap.
func moveStep(p Partition, list []Replica, target, missing []NodeID) Step {
	step := Step{Kind: StepMove, Partition: p, Slot: -1}
	for s, x := range list {
		if slices.Contains(target, x.Node) {
			continue
		}
		if s < len(target) && slices.Contains(missing, target[s]) {
			step.Slot = s
			step.From = x.Node
			step.To = target[s]
			return step
		}
		if step.Slot < 0 {
			step.Slot = s
			step.From = x.Node
			step.To = missing[0]
		}
	}
	return step
}

// swapStep puts the node that belongs to the first wrong place there. All nodes
// of target are in list; what else list holds belongs behind them.
func swapStep(p Partition, list []Replica, target []NodeID) (Step, bool) {
	for i, want := range target {
		if i >= len(list) || list[i].Node == want {
			continue
		}
		j := placeIn(list, want)
		if j < i { // want is twice in target: nothing sensible is left to do
			return Step{}, false
		}
		return Step{Kind: StepSwap, Partition: p, Slot: i, Other: j, From: list[i].Node, To: want}, true
	}
	return Step{}, false
}

// Begin returns r with s in progress. Only an add changes the list: its node is appended as catching up,
// and requests planned with older gens become stale. Other kinds are only validated. The caller sets the
// new epoch.
func (r *Ring) Begin(s Step) (*Ring, error) {
	if err := r.fits(s); err != nil {
		return nil, fmt.Errorf("begin %v: %w", s, err)
	}
	if s.Kind != StepAdd {
		return r, nil
	}
	list := append(slices.Clone(r.Assignments[s.Partition].Replicas), Replica{Node: s.To, CatchingUp: true})
	return r.with(s.Partition, list, true), nil
}

// Commit returns r after s, which Begin accepted. Every kind raises the gen. A drop changes the quorums,
// so it also makes older requests stale.
func (r *Ring) Commit(s Step) (*Ring, error) {
	check := r.fits
	if s.Kind == StepAdd {
		check = r.fitsAdded
	}
	if err := check(s); err != nil {
		return nil, fmt.Errorf("commit %v: %w", s, err)
	}
	list := slices.Clone(r.Assignments[s.Partition].Replicas)
	switch s.Kind {
	case StepMove:
		list[s.Slot] = Replica{Node: s.To}
	case StepSwap:
		list[s.Slot], list[s.Other] = list[s.Other], list[s.Slot]
	case StepAdd:
		list[s.Slot].CatchingUp = false
	case StepDrop:
		list = list[:s.Slot]
	}
	return r.with(s.Partition, list, s.Kind == StepDrop), nil
}

// Abort undoes Begin. It removes the slot of an add, with a gen that makes older requests stale. For other
// kinds it returns r.
func (r *Ring) Abort(s Step) (*Ring, error) {
	if s.Kind != StepAdd {
		return r, nil
	}
	if err := r.fitsAdded(s); err != nil {
		return nil, fmt.Errorf("abort %v: %w", s, err)
	}
	return r.with(s.Partition, slices.Clone(r.Assignments[s.Partition].Replicas[:s.Slot]), true), nil
}

// with is r with another list for p, under its next gen. It keeps list.
func (r *Ring) with(p Partition, list []Replica, rebuilt bool) *Ring {
	a := r.Assignments[p]
	a.Gen++
	a.Replicas = list
	if rebuilt {
		a.Rebuilt = a.Gen
	}
	c := *r
	c.Assignments = slices.Clone(r.Assignments)
	c.Assignments[p] = a
	return &c
}

// fits checks that s applies to its partition's list.
func (r *Ring) fits(s Step) error {
	if int(s.Partition) >= r.Q() {
		return fmt.Errorf("the ring has %d partitions", r.Q())
	}
	list := r.Assignments[s.Partition].Replicas
	if i := slices.IndexFunc(list, func(x Replica) bool { return x.CatchingUp }); i >= 0 {
		return fmt.Errorf("slot %d is catching up on %s", i, list[i].Node)
	}
	switch s.Kind {
	case StepMove:
		if err := holds(list, s.Slot, s.From); err != nil {
			return err
		}
		return isNew(list, s.To)
	case StepSwap:
		if s.Slot >= s.Other {
			return fmt.Errorf("slot %d is not before slot %d", s.Slot, s.Other)
		}
		if err := holds(list, s.Slot, s.From); err != nil {
			return err
		}
		return holds(list, s.Other, s.To)
	case StepAdd:
		if s.Slot != len(list) || s.Slot >= MaxReplicas {
			return fmt.Errorf("the list has %d places, at most %d", len(list), MaxReplicas)
		}
		return isNew(list, s.To)
	case StepDrop:
		if s.Slot != len(list)-1 || s.Slot == 0 {
			return fmt.Errorf("the list has %d places: only the last goes, and never the only one", len(list))
		}
		return holds(list, s.Slot, s.From)
	}
	return fmt.Errorf("kind %q is unknown", string(s.Kind))
}

// fitsAdded checks that s is the add in progress on its partition.
func (r *Ring) fitsAdded(s Step) error {
	if int(s.Partition) >= r.Q() {
		return fmt.Errorf("the ring has %d partitions", r.Q())
	}
	list := r.Assignments[s.Partition].Replicas
	if s.Slot != len(list)-1 || s.Slot == 0 {
		return fmt.Errorf("the list has %d places, and only the last is ever added", len(list))
	}
	if !list[s.Slot].CatchingUp {
		return fmt.Errorf("slot %d is not catching up", s.Slot)
	}
	return holds(list, s.Slot, s.To)
}

// holds returns an error unless node is in slot.
func holds(list []Replica, slot int, node NodeID) error {
	if slot < 0 || slot >= len(list) {
		return fmt.Errorf("slot %d is beyond the list's %d places", slot, len(list))
	}
	if list[slot].Node != node {
		return fmt.Errorf("slot %d is on %s, not on %s", slot, list[slot].Node, node)
	}
	return nil
}

// isNew returns an error unless node can be added to list.
func isNew(list []Replica, node NodeID) error {
	if node == "" {
		return fmt.Errorf("no node is named")
	}
	if i := placeIn(list, node); i >= 0 {
		return fmt.Errorf("%s already holds slot %d", node, i)
	}
	return nil
}

// Expel returns r without the lost nodes, which hand nothing off. Later slots move up, and pending adds to
// the affected lists are cancelled. A list that would be empty goes to heir(p), which has none of its
// data. Requests planned with older gens become stale. The caller sets the new epoch.
func (r *Ring) Expel(lost func(NodeID) bool, heir func(Partition) NodeID) *Ring {
	c := *r
	c.Assignments = slices.Clone(r.Assignments)
	for p, a := range r.Assignments {
		if !slices.ContainsFunc(a.Replicas, func(x Replica) bool { return lost(x.Node) }) {
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(a.Replicas), func(x Replica) bool { return lost(x.Node) })
		list := slices.DeleteFunc(slices.Clone(rest), func(x Replica) bool { return x.CatchingUp })
		switch {
		case len(list) == 0 && len(rest) > 0:
			list = []Replica{{Node: rest[0].Node}}
		case len(list) == 0:
			list = []Replica{{Node: heir(Partition(p))}}
		}
		a.Gen++
		a.Rebuilt = a.Gen
		a.Forced = a.Gen
		a.Replicas = list
		c.Assignments[p] = a
	}
	return &c
}
