package roster

import "slices"

// runHeap is the listed runs of a class, as a heap with the newest at its root. A listing so finds its page, and a count the
// newest failed run, without looking at all of them.
type runHeap []*run

// walk calls visit with the run at index i. If that returns true, it goes on with the runs below, which are all older.
func (h *runHeap) walk(i int, visit func(*run) bool) {
	if i < len(*h) && visit((*h)[i]) {
		h.walk(2*i+1, visit)
		h.walk(2*i+2, visit)
	}
}

func (h *runHeap) Len() int { return len(*h) }

func (h *runHeap) Less(i, j int) bool { return (*h)[i].compare((*h)[j].Position) < 0 }

func (h *runHeap) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].index = i
	all[j].index = j
}

func (h *runHeap) Push(v any) {
	added := v.(*run)
	added.index = len(*h)
	*h = append(*h, added)
}

func (h *runHeap) Pop() any {
	last := len(*h) - 1
	gone := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return gone
}
