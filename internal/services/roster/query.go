package roster

import (
	"iter"
	"slices"
)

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
	After  *Position       // optional
	Rank   func(Class) int // optional

	// Retrying has it also read the runs that have a task which is retrying, whatever their Need.
	Retrying bool
}

func (q *Query) rank(c Class) int {
	if q.Rank == nil {
		return 0
	}
	return q.Rank(c)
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

// Select returns nil if the roster lacks something that q needs. The listing must then scan. retrying yields the keys that
// have a task which is retrying; it may repeat them.
func (r *Roster) Select(q *Query, retrying iter.Seq[string]) *Selection {
	if q.Counts {
		if !r.counts() {
			return nil
		}
		r.lookups = 0
	}
	chosen, known := r.retrying(q, retrying)
	if !known {
		return nil
	}
	newest := r.newest(q, chosen)
	for _, first := range newest {
		chosen[first.run] = true
	}
	for c, g := range r.groups {
		switch q.need(c) {
		case All:
			if g.unlisted > 0 {
				return nil
			}
			for _, listed := range g.runs {
				chosen[listed] = true
			}
		case Newest:
			boundary := g.boundary
			boundary.Rank = q.rank(c)
			endsEarlier := len(newest) == q.Newest && newest[q.Newest-1].compare(boundary) < 0
			beginsLater := q.After != nil && q.After.Rank > boundary.Rank
			if g.unlisted > 0 && !endsEarlier && !beginsLater {
				return nil
			}
		}
	}
	return r.selection(q, chosen)
}

func (r *Roster) selection(q *Query, chosen map[*run]bool) *Selection {
	s := &Selection{Others: make(map[Class]int)}
	taken := make(map[*group]int)
	for listed := range chosen {
		s.Keys = append(s.Keys, listed.Key)
		taken[listed.group]++
	}
	for c, g := range r.groups {
		if n := len(g.runs) + g.unlisted - taken[g]; n > 0 && q.Counts {
			s.Others[c] = n
		}
	}
	return s
}

// retrying returns the runs for Query.Retrying; false if one of them may not be listed.
func (r *Roster) retrying(q *Query, keys iter.Seq[string]) (runs map[*run]bool, known bool) {
	runs = make(map[*run]bool)
	if !q.Retrying {
		return runs, true
	}
	listsAll := true
	for c, g := range r.groups {
		listsAll = listsAll && (!c.HasTask || g.unlisted == 0)
	}
	for key := range keys {
		if listed := r.listed[key]; listed != nil {
			runs[listed] = true
		} else if !listsAll {
			return nil, false
		}
	}
	return runs, true
}

// rankedRun is a run at its position in a query.
type rankedRun struct {
	Position
	run *run
}

// newest returns the listed runs for Query.Newest, in order. It passes over those that are chosen already, since reading them
// may give them another rank.
func (r *Roster) newest(q *Query, chosen map[*run]bool) (first []rankedRun) {
	for c, g := range r.groups {
		if q.need(c) != Newest {
			continue
		}
		rank := q.rank(c)
		g.runs.walk(0, func(listed *run) bool {
			at := listed.Position
			at.Rank = rank
			if chosen[listed] || q.After != nil && at.compare(*q.After) <= 0 {
				return true
			}
			i, _ := slices.BinarySearchFunc(first, at, rankedRun.compare)
			first = slices.Insert(first, i, rankedRun{at, listed})
			first = first[:min(len(first), q.Newest)]
			return i < q.Newest
		})
	}
	return first
}
