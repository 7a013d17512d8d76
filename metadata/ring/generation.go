package ring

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
