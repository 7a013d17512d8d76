package ring

import (
	"cmp"
	"fmt"
	"slices"
)

// Share is what one node holds.
type Share struct {
	Owned int `json:"owned"` // partitions in which it has slot 0
	Slots int `json:"slots"` // slots in all lists
}

// Lists returns each partition's nodes in slot order, including those catching up. It is the current
// argument of Claim.
func (r *Ring) Lists() [][]NodeID {
	lists := make([][]NodeID, r.Q())
	for p, a := range r.Assignments {
		lists[p] = make([]NodeID, len(a.Replicas))
		for s, x := range a.Replicas {
			lists[p][s] = x.Node
		}
	}
	return lists
}

// Shares counts what each node of r holds.
func Shares(r *Ring) map[NodeID]Share { return SharesOf(r.Lists()) }

// SharesOf counts what each node holds in lists, as Claim returns them.
func SharesOf(lists [][]NodeID) map[NodeID]Share {
	shares := make(map[NodeID]Share)
	for _, list := range lists {
		for slot, node := range list {
			s := shares[node]
			s.Slots++
			if slot == 0 {
				s.Owned++
			}
			shares[node] = s
		}
	}
	return shares
}

// Transfer counts the steps of one kind between two nodes.
type Transfer struct {
	Kind       StepKind `json:"kind"`
	From       NodeID   `json:"from,omitempty"` // empty for add: filled from all other replicas
	To         NodeID   `json:"to,omitempty"`   // empty for drop
	Partitions int      `json:"partitions"`
}

// Diff counts the steps from a ring to a target.
type Diff struct {
	Moves int `json:"moves"`
	Adds  int `json:"adds"`
	Swaps int `json:"swaps"` // these move data only for services with fewer replicas than the ring
	Drops int `json:"drops"`
	// Transfers add up to the counts above, ordered by From, To and Kind.
	Transfers []Transfer `json:"transfers"`
}

// DiffOf counts the steps from r to target, treating all slots as readable. It ignores partitions beyond
// the end of target.
func DiffOf(r *Ring, target [][]NodeID) Diff {
	var d Diff
	pairs := make(map[Transfer]int)
	for p := range min(r.Q(), len(target)) {
		for _, s := range StepsTo(Partition(p), r.Assignments[p].Replicas, target[p]) {
			switch s.Kind {
			case StepMove:
				d.Moves++
			case StepAdd:
				d.Adds++
			case StepSwap:
				d.Swaps++
			case StepDrop:
				d.Drops++
			}
			pairs[Transfer{Kind: s.Kind, From: s.From, To: s.To}]++
		}
	}
	d.Transfers = make([]Transfer, 0, len(pairs))
	for t, n := range pairs {
		t.Partitions = n
		d.Transfers = append(d.Transfers, t)
	}
	slices.SortFunc(d.Transfers, func(a, b Transfer) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Kind, b.Kind))
	})
	return d
}

// Transfers returns the part of DiffOf that copies data to a new node: moves and adds.
func Transfers(r *Ring, target [][]NodeID) []Transfer {
	return slices.DeleteFunc(DiffOf(r, target).Transfers, func(t Transfer) bool {
		return t.Kind != StepMove && t.Kind != StepAdd
	})
}

// StepsTo returns the steps from list to target, in order, treating all slots as readable.
func StepsTo(p Partition, list []Replica, target []NodeID) []Step {
	list = slices.Clone(list)
	for i := range list {
		list[i].CatchingUp = false
	}
	var steps []Step
	for {
		s, ok := NextStep(p, list, target)
		if !ok {
			return steps
		}
		steps = append(steps, s)
		switch s.Kind {
		case StepMove:
			list[s.Slot].Node = s.To
		case StepSwap:
			list[s.Slot], list[s.Other] = list[s.Other], list[s.Slot]
		case StepAdd:
			list = append(list, Replica{Node: s.To})
		case StepDrop:
			list = list[:s.Slot]
		}
	}
}

// Warnings describes the lists that span fewer than n nodes or zones. zone returns a node's zone. If all
// nodes share one zone, there are no zone warnings.
func Warnings(lists [][]NodeID, n int, zone func(NodeID) string) []string {
	var fewNodes, fewZones int
	all := make(map[string]bool)
	for _, list := range lists {
		zones := make(map[string]bool, len(list))
		for _, node := range list {
			zones[zone(node)] = true
			all[zone(node)] = true
		}
		if len(list) < n {
			fewNodes++
		}
		if len(zones) < n {
			fewZones++
		}
	}
	var w []string
	if fewNodes > 0 {
		w = append(w, fmt.Sprintf("replicas of %d partitions are on fewer than %d nodes", fewNodes, n))
	}
	if fewZones > 0 && len(all) > 1 {
		w = append(w, fmt.Sprintf("replicas of %d partitions are on fewer than %d zones", fewZones, n))
	}
	return w
}

// Violations counts the lists that could be spread better.
type Violations struct {
	Nodes int `json:"nodes"` // lists on fewer distinct members than there could be
	Zones int `json:"zones"` // lists not spread over zones as evenly as they could be
}

// ViolationsOf counts the violations in lists, for n replicas. It ignores nodes that are not members.
func ViolationsOf(lists [][]NodeID, members []Claimant, n int) Violations {
	b := newBoard(members, len(lists), n)
	zone := make(map[NodeID]int, len(b.nodes))
	for _, m := range b.nodes {
		zone[m.id] = m.zone
	}
	var v Violations
	for _, list := range lists {
		distinct := make(map[NodeID]bool, len(list))
		in := make([]int, len(b.zones))
		for _, node := range list {
			if z, ok := zone[node]; ok && !distinct[node] {
				distinct[node] = true
				in[z]++
			}
		}
		if len(distinct) < b.k {
			v.Nodes++
		}
		for z, count := range in {
			if count < b.zones[z].least || len(distinct) == b.k && count > b.zones[z].most {
				v.Zones++
				break
			}
		}
	}
	return v
}

// Due returns each member's exact weighted share of the slots of q lists with n replicas, as far as
// distinct nodes and zones allow. Divide by min(n, members) for its share of owned partitions. Claim
// rounds each share up or down.
func Due(members []Claimant, q, n int) map[NodeID]float64 {
	b := newBoard(members, q, n)
	b.share()
	due := make(map[NodeID]float64, len(b.nodes))
	for i := range b.nodes {
		due[b.nodes[i].id] = float64(b.nodes[i].num) / float64(b.nodes[i].den)
	}
	return due
}

// Deficits returns the total number of slots that nodes must gain to get from current to target. It is a
// lower bound on moves and adds.
func Deficits(current, target [][]NodeID) int {
	now := SharesOf(current)
	sum := 0
	for node, then := range SharesOf(target) {
		sum += max(0, then.Slots-now[node].Slots)
	}
	return sum
}
