package roster

import "slices"

// Need says which runs of a class a listing reads.
type Need uint8

// The needs.
const (
	None   Need = iota
	Newest      // see Query.Newest
	All
)

// Query describes a listing.
type Query struct {
	Need   func(Class) Need
	Counts bool // it needs Selection.Others

	// Newest is how many runs it reads of all classes with that Need together: the first after a position.
	Newest int
	After  *Position // optional
}

// need has every listing read a header that does not parse, and so report it.
func (q *Query) need(c Class) Need {
	if c.State == "" {
		return All
	}
	need := q.Need(c)
	if need == Newest && q.Newest == 0 {
		return None
	}
	return need
}

// Selection is the answer to a Query.
type Selection struct {
	Keys   []string      // of the runs to read, in no order
	Others map[Class]int // counts the rest
}

// Stale reports whether a new roster would serve q better: this one has stopped counting, or most runs are gone that
// have crowded others out.
func (r *Roster) Stale(q *Query) bool {
	for c, g := range r.groups {
		depleted := g.unlisted > 0 && len(g.runs) < g.trimmedTo/2
		if depleted && q.need(c) != None {
			return true
		}
	}
	return q.Counts && !r.counts()
}

// Select returns nil if the roster lacks something that q needs. The listing must then scan.
func (r *Roster) Select(q *Query) *Selection {
	if q.Counts {
		if !r.counts() {
			return nil
		}
		r.lookups = 0
	}
	newest := r.newest(q)
	taken := make(map[*group]int)
	s := &Selection{Others: make(map[Class]int)}
	take := func(runs []*run) {
		for _, listed := range runs {
			s.Keys = append(s.Keys, listed.Key)
			taken[listed.group]++
		}
	}
	take(newest)
	for c, g := range r.groups {
		switch q.need(c) {
		case All:
			if g.unlisted > 0 {
				return nil
			}
			take(g.runs)
		case Newest:
			endsEarlier := len(newest) == q.Newest && newest[q.Newest-1].compare(g.boundary) < 0
			if g.unlisted > 0 && !endsEarlier {
				return nil
			}
		}
		if n := len(g.runs) + g.unlisted - taken[g]; n > 0 && q.Counts {
			s.Others[c] = n
		}
	}
	return s
}

// newest returns the listed runs for Query.Newest, in order.
func (r *Roster) newest(q *Query) (first []*run) {
	for c, g := range r.groups {
		if q.need(c) != Newest {
			continue
		}
		for _, listed := range slices.Backward(g.runs) { // mostly the newest first, which saves moves
			if q.After != nil && listed.compare(*q.After) <= 0 {
				continue
			}
			i, _ := slices.BinarySearchFunc(first, listed.Position, (*run).compare)
			first = slices.Insert(first, i, listed)
			first = first[:min(len(first), q.Newest)]
		}
	}
	return first
}
