package consensus

import (
	"time"

	"github.com/ringcore/ringcore/vnodes/internal/succession"
)

func init() {
	succession.InOrder = func(r any, since time.Duration, place func(int) int) int {
		return r.(*Replica).successorInOrder(since, place)
	}
}

// Successor returns the voter that should lead instead of this leader, or None: the first of the
// fittest among those that keep up and were heard from since.
func (r *Replica) Successor(since time.Duration) int {
	return r.successorInOrder(since, func(member int) int { return member })
}

func (r *Replica) successorInOrder(since time.Duration, place func(member int) int) int {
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
