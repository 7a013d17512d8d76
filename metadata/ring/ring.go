package ring

// NodeID is a node's permanent identity: 16 random lower-case hex digits, chosen when its data directory
// is created. Names and addresses may change.
type NodeID string

// Partition is one of the ring's Q equal parts, 0 to Q-1.
type Partition uint16

// Epoch is the version of everything that raft commits: +1 for each change.
type Epoch uint64

// Gen is the version of one partition's replica list: +1 for each change of it.
// A pair (partition, gen) determines the list.
type Gen uint64

// Bounds of the number of partitions and of replicas.
const (
	MinPartitions     = 8
	MaxPartitions     = 4096
	DefaultPartitions = 64
	MaxReplicas       = 7
	DefaultReplicas   = 3
)

// Replica is one slot of a partition's list.
type Replica struct {
	Node       NodeID `json:"node"`
	CatchingUp bool   `json:"catching_up,omitempty"` // takes effects, never counts for a read
}

// Assignment says who holds one partition.
type Assignment struct {
	Gen Gen `json:"gen"`
	// Rebuilt is the gen at which the list last grew, shrank or was rebuilt. A
	// request planned before it may miss its quorum and is answered STALE.
	Rebuilt Gen `json:"rebuilt,omitempty"`
	// Forced is the gen at which a node was last removed without handoff. Replicas that moved up then must
	// fetch what they lack from the others.
	Forced   Gen       `json:"forced,omitempty"`
	Replicas []Replica `json:"replicas"` // slot order; Replicas[0] is the owner; distinct nodes
}

// Ring is one version of the ownership map. It and everything it points to are immutable; a change makes a
// new Ring that shares the unchanged parts.
type Ring struct {
	Epoch       Epoch
	N           int          // replicas wanted for each partition
	Assignments []Assignment // Assignments[p] is Partition(p)'s; the length Q is a power of two
	Policy      Policy
}

// New returns the ring of a cluster of one: owner holds all q partitions alone.
// q must satisfy ValidPartitions, n be 1 to MaxReplicas.
func New(q, n int, owner NodeID) *Ring {
	r := &Ring{Epoch: 1, N: n, Assignments: make([]Assignment, q)}
	for p := range r.Assignments {
		r.Assignments[p] = Assignment{Gen: 1, Replicas: []Replica{{Node: owner}}}
	}
	return r
}

// ValidPartitions reports whether q may be a number of partitions.
func ValidPartitions(q int) bool {
	return q >= MinPartitions && q <= MaxPartitions && q&(q-1) == 0
}

// Q is the number of partitions.
func (r *Ring) Q() int { return len(r.Assignments) }

// Owner is the node in slot 0 of p.
func (r *Ring) Owner(p Partition) NodeID { return r.Assignments[p].Replicas[0].Node }

// Gen is the version of p's list.
func (r *Ring) Gen(p Partition) Gen { return r.Assignments[p].Gen }

// Replicas returns at most the first n slots of p. The caller must not modify the result.
func (r *Ring) Replicas(p Partition, n int) []Replica {
	l := r.Assignments[p].Replicas
	return l[:min(n, len(l))]
}

// Voters returns the nodes that count in p's majority for a service with n replicas, or with as many as the
// cluster if n is 0. The caller may modify the result.
func (r *Ring) Voters(p Partition, n int) (nodes []NodeID) {
	if n == 0 {
		n = r.N
	}
	for _, x := range r.Replicas(p, n) {
		if !x.CatchingUp {
			nodes = append(nodes, x.Node)
		}
	}
	return nodes
}

// Place is the slot of node in p's list, -1 if it has none.
func (r *Ring) Place(p Partition, node NodeID) int { return placeIn(r.Assignments[p].Replicas, node) }

// FirstUp returns the node of p's first readable slot for which up is true, or "" if there is none.
func (r *Ring) FirstUp(p Partition, up func(NodeID) bool) NodeID {
	for _, x := range r.Assignments[p].Replicas {
		if !x.CatchingUp && up(x.Node) {
			return x.Node
		}
	}
	return ""
}

// Majority returns the smallest majority of n.
func Majority(n int) int { return n/2 + 1 }

// WithEpoch returns a copy of r with the given epoch.
func (r *Ring) WithEpoch(e Epoch) *Ring {
	c := *r
	c.Epoch = e
	return &c
}

// An Epoch has two parts: the generation of the metadata, and a change counter. Every epoch of a
// later generation is greater than any of an earlier one, so epochs compare without regard to
// generations.
//
//	bits 63 to 40: generation, 0 from birth, +1 for each recovery | bits 39 to 0: change
//
// A recovery sets the same bits of each Gen, so those of two generations never collide.
const generationShift = 40

// Generation is the generation that e belongs to.
func (e Epoch) Generation() uint64 { return uint64(e) >> generationShift }

// FirstEpoch is the first epoch of a generation.
func FirstEpoch(generation uint64) Epoch { return Epoch(generation<<generationShift | 1) }

// InGeneration returns r at the start of a later generation: the same lists, with an epoch and gens above
// any of an earlier generation.
func (r *Ring) InGeneration(generation uint64) *Ring {
	c := r.WithEpoch(FirstEpoch(generation))
	c.Assignments = make([]Assignment, len(r.Assignments))
	for p, a := range r.Assignments {
		a.Gen = Gen(generation<<generationShift) | a.Gen&(1<<generationShift-1)
		c.Assignments[p] = a
	}
	return c
}
