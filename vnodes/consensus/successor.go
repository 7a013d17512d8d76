package consensus

import "time"

// Successor returns the voter that should lead instead of this leader, or None: the first of the
// fittest among those that keep up and were heard from since.
func (r *Replica) Successor(since time.Duration) int {
	return r.SuccessorInOrder(since, func(member int) int { return member })
}

// SuccessorInOrder is Successor for another order than that of the members. place returns how many members are
// preferred to the given one.
func (r *Replica) SuccessorInOrder(since time.Duration, place func(member int) int) int {
	best, fitness := r.me, r.Fitness
	for i := range r.config.Voters() {
		p := &r.lead.members[i]
		keepsUp := p.flow == streaming && p.heard >= since && p.match >= r.applied
		if i == r.me || !keepsUp || p.fitness == Unfit {
			continue
		}
		precedes := p.fitness == fitness && place(i) < place(best)
		if p.fitness > fitness || precedes {
			best = i
			fitness = p.fitness
		}
	}
	if best == r.me {
		return None
	}
	return best
}
