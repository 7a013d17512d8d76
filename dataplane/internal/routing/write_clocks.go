package routing

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// A node that has just started may not have heard the time of any other. If the clocks were set back meanwhile, only
// another replica may know how late it was. A write that this node stamped now could be acknowledged there, and still
// lose to an older one. So it waits for that replica's first answer, which its quorum needs in any case.

// Clocks says what this node has heard of the cluster time.
type Clocks interface {
	Sure() bool                     // it has learned that time
	Compared(node ring.NodeID) bool // its stamps allow for what node has told of it
}

// lacksClocks reports whether the write's quorum includes a node whose time this one has yet to hear.
func (w *write) lacksClocks() bool {
	if w.r.Clocks == nil || w.r.Clocks.Sure() {
		return false
	}
	nodes := w.nodes[:w.k]
	if w.sloppy {
		nodes = w.r.Members()
	}
	compared := func(node ring.NodeID) bool { return node == w.r.Self || w.r.Clocks.Compared(node) }
	need := min(max(w.need, w.needPW), countNodes(nodes, w.r.Reachable))
	return countNodes(nodes, compared) < need
}

// awaitClocks plans the write anew once it lacks no clocks, or is too late.
func (w *write) awaitClocks() {
	for tries := 0; w.lacksClocks() && !w.o.Forsaken() && time.Now().Before(w.until); tries++ {
		if slept := w.r.backOff(tries, w.until); !slept {
			w.o.giveUp()
			return
		}
	}
	w.o.plan()
}
