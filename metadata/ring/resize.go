package ring

import (
	"cmp"
	"slices"
)

// Resize records a rise of the number of partitions. Callers' positions and cursors may be older than that.
type Resize struct {
	From  int   `json:"from"`  // partitions before
	Epoch Epoch `json:"epoch"` // of the first ring after
	Time  int64 `json:"time"`  // about when, in milliseconds since 1970
}

// Resized returns the epoch from which r has had its number of partitions; 0 if that has never changed.
func (r *Ring) Resized() Epoch {
	if n := len(r.Policy.Resizes); n > 0 {
		return r.Policy.Resizes[n-1].Epoch
	}
	return 0
}

// Parent returns the partition of a ring of from that contains partition p of a ring of q, which is no smaller.
func (p Partition) Parent(q, from int) Partition {
	return Partition(((int(p)+q-1)%q/(q/from) + 1) % from)
}

// Children returns the partitions of a ring of q that partition p of a ring of from contains, in the ring's order.
func (p Partition) Children(from, q int) []Partition {
	children := make([]Partition, q/from)
	for i := range children {
		children[i] = Partition(((int(p)+from-1)*len(children) + 1 + i) % q)
	}
	return children
}

// Split is a resize that is under way. The zero value means that there is none.
type Split struct {
	To    int   `json:"to"` // partitions afterwards
	Phase Phase `json:"phase"`
	Try   Epoch `json:"try,omitempty"` // the ballot: when the phases after copying began
}

// Phase is how far a resize has come.
type Phase int

// The phases, in their order.
const (
	Copying  Phase = iota + 1 // each slot is copied into its children, while it serves
	Draining                  // no transaction over several partitions begins, and no message is delivered
	Paused                    // requests wait, and those under way end
	Sealed                    // only logs are still applied; the switch may be committed at any moment
)

func (p Phase) String() string {
	return map[Phase]string{Copying: "copying", Draining: "draining", Paused: "paused", Sealed: "sealed"}[p]
}

// Splitting reports whether a resize is under way.
func (r *Ring) Splitting() bool { return r.Policy.Split.To != 0 }

// Paused reports whether requests must wait for a resize.
func (r *Ring) Paused() bool { return r.Policy.Split.Phase >= Paused }

// Try identifies the ballot under way, a resize's switch or a placing, by the epoch since which it holds requests up;
// 0 if there is none.
func (r *Ring) Try() Epoch { return cmp.Or(r.Policy.Split.Try, r.Policy.Placing) }

// Resumed returns r as it is in force when its ballot is known to fail.
func (r *Ring) Resumed() *Ring {
	c := r.WithEpoch(r.Epoch)
	c.Policy.Placing = 0
	c.Policy.Split = Split{To: r.Policy.Split.To, Phase: min(r.Policy.Split.Phase, Copying)}
	return c
}

// Divided returns the ring that ends r's resize, at an epoch and a time in milliseconds. Children have their
// parent's list, under a gen above all of r, so that any request that was planned with r is stale.
func (r *Ring) Divided(epoch Epoch, time int64) *Ring {
	var gen Gen
	for _, a := range r.Assignments {
		gen = max(gen, a.Gen+1)
	}
	c := r.WithEpoch(epoch)
	c.Assignments = make([]Assignment, r.Policy.Split.To)
	for p := range c.Assignments {
		c.Assignments[p] = Assignment{Gen: gen, Rebuilt: gen, Replicas: r.Assignments[Partition(p).Parent(c.Q(), r.Q())].Replicas}
	}
	c.Policy.Split = Split{}
	c.Policy.Resizes = append(slices.Clone(r.Policy.Resizes), Resize{From: r.Q(), Epoch: epoch, Time: time})
	return c
}
