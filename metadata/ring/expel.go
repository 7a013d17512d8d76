package ring

import "slices"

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
		a.Rebuilt, a.Forced, a.Replicas = a.Gen, a.Gen, list
		c.Assignments[p] = a
	}
	return &c
}
