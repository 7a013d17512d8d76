package leaders

import (
	"maps"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Order ranks the replicas of all partitions as leaders. It is immutable. A nil Order ranks them by their slots.
type Order struct {
	inside map[ring.NodeID]bool // the nodes in the leader zones
	first  []ring.NodeID        // by partition; empty if it has no replica in those zones
}

// Source is a part of a node that knows the current Order. The router asks its local host.
type Source interface{ LeaderOrder() *Order }

// Of returns the Order of x if that is a Source, and else nil.
func Of(x any) *Order {
	if s, ok := x.(Source); ok {
		return s.LeaderOrder()
	}
	return nil
}

// balanced is how many consecutive partitions are balanced together. A transfer moves no leaders outside its own run.
const balanced = 64

// NewOrder returns the Order for a ring; nil unless leader zones are in force, and have a member.
func NewOrder(r *ring.Ring, members []Member) *Order {
	zones := InForce(members).Committed.Zones
	o := &Order{inside: make(map[ring.NodeID]bool)}
	for _, m := range members {
		if slices.Contains(zones, m.Zone) {
			o.inside[m.ID] = true
		}
	}
	if len(o.inside) == 0 {
		return nil
	}
	for run := range slices.Chunk(r.Assignments, balanced) {
		o.first = append(o.first, o.spread(run)...)
	}
	return o
}

// spread picks the leaders of some partitions. An owner inside the zones leads, so that callers also find the services
// with one replica there. Any other partition goes to the replica that leads the smallest part of its slots.
func (o *Order) spread(run []ring.Assignment) []ring.NodeID {
	first := make([]ring.NodeID, len(run))
	holds, leads := make(map[ring.NodeID]int), make(map[ring.NodeID]int)
	for p, a := range run {
		for _, x := range a.Replicas {
			holds[x.Node]++
		}
		if owner := a.Replicas[0].Node; o.inside[owner] {
			first[p] = owner
			leads[owner]++
		}
	}
	lessBusy := func(a, b ring.NodeID) bool { return leads[a]*holds[b] < leads[b]*holds[a] }
	for p, a := range run {
		if first[p] != "" {
			continue
		}
		for _, x := range a.Replicas {
			eligible := o.inside[x.Node] && !x.CatchingUp
			if eligible && (first[p] == "" || lessBusy(x.Node, first[p])) {
				first[p] = x.Node
			}
		}
		leads[first[p]]++
	}
	return first
}

// Equal reports whether both rank all replicas alike.
func (o *Order) Equal(other *Order) bool {
	if o == nil || other == nil {
		return o == other
	}
	return maps.Equal(o.inside, other.inside) && slices.Equal(o.first, other.first)
}

// Place returns how many of the replicas of p are preferred to the one in a slot.
func (o *Order) Place(p ring.Partition, replicas []ring.Replica, slot int) (place int) {
	if o == nil || slot < 0 {
		return slot
	}
	own := o.rank(p, replicas, slot)
	for i := range replicas {
		if o.rank(p, replicas, i) < own {
			place++
		}
	}
	return place
}

// Slots returns the slots of the replicas of p, the preferred one first. Only the first len(replicas) have a meaning.
func (o *Order) Slots(p ring.Partition, replicas []ring.Replica) (slots [ring.MaxReplicas]int) {
	for i := range replicas {
		slots[o.Place(p, replicas, i)] = i
	}
	return slots
}

// rank is lower for a better leader, and differs for each slot.
func (o *Order) rank(p ring.Partition, replicas []ring.Replica, slot int) int {
	switch x := replicas[slot]; {
	case x.CatchingUp:
		return 2*ring.MaxReplicas + slot
	case int(p) < len(o.first) && o.first[p] == x.Node: // during a resize, the caller's ring may have another size
		return -1
	case o.inside[x.Node]:
		return slot
	}
	return ring.MaxReplicas + slot
}
