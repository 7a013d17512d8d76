package fairqueue

import (
	"container/heap"
	"time"
)

// flow is a line, a caller, or the root.
//
// The children of a flow are ordered as in start-time fair queueing (Goyal et al., 1996): the one that has used least
// goes next. A new child counts as having used an equal share so far. So it goes ahead of those that have had more, but a
// stream of new ones cannot starve them.
type flow struct {
	id    uint64
	calls int // that wait: in this line, or of this caller in any line

	parent *flow         // nil while it has no call waiting or running
	index  int           // in parent.children
	used   time.Duration // comparable with parent.share
	seq    uint64        // of its next call, to break ties

	// Of the root and of a caller.
	children byUse
	share    time.Duration // what each child would have used if all had run at once

	// Of a line.
	first, last     *waiter
	costs           costs
	overloadedUntil time.Duration // see noteRefusal
}

// join adds f to the children of parent, or corrects its position among them.
func (f *flow) join(parent *flow) {
	if f.parent == parent {
		heap.Fix(&parent.children, f.index)
		return
	}
	f.parent = parent
	f.used = parent.share
	heap.Push(&parent.children, f)
}

func (f *flow) leave() {
	if f.parent != nil {
		heap.Remove(&f.parent.children, f.index)
		f.parent = nil
	}
}

// nextLine returns the line below f that is served next.
func (f *flow) nextLine() *flow {
	for len(f.children) > 0 {
		next := f.children[0]
		f.share = max(f.share, next.used)
		f = next
	}
	return f
}

// charge adds the time of a call to a line and to its caller. The caller must correct their places.
func (f *flow) charge(took time.Duration) {
	for ; f.parent != nil; f = f.parent {
		f.used += took
		f.parent.share += took / time.Duration(len(f.parent.children))
	}
}

// byUse is a heap of flows.
type byUse []*flow

func (h byUse) Len() int { return len(h) }

func (h byUse) Less(i, j int) bool {
	if h[i].used != h[j].used {
		return h[i].used < h[j].used
	}
	return h[i].seq < h[j].seq
}

func (h byUse) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index = i
	h[j].index = j
}

func (h *byUse) Push(x any) {
	f := x.(*flow)
	f.index = len(*h)
	*h = append(*h, f)
}

func (h *byUse) Pop() any {
	last := len(*h) - 1
	f := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return f
}
