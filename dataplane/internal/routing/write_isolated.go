package routing

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A node that reaches only a minority cannot know the majority's time, and its own may be ahead. If it stored a blind
// write that then failed, the caller would retry at the majority, under a lower stamp. When the nodes meet again, the
// first try would replace the retry and every write since. So such a write is refused before it runs.

// isolated reports whether this node is in a minority of the members, which cannot meet the write's quorum.
func (w *write) isolated() bool {
	known := 1
	if w.req.Hasty { // another replica is up
		known = 2
	}
	if max(w.need, w.needPW) <= known {
		return false
	}
	if slots := countNodes(w.nodes[:w.k], w.r.Reachable); w.enough(slots, 0) {
		return false
	}
	members := w.r.Members()
	return 2*countNodes(members, w.r.Reachable) < len(members) && !w.enough(w.takers(w.r.Reachable))
}

// takers counts the slots, and for a sloppy write the possible fallbacks, whose nodes are up.
func (w *write) takers(up func(ring.NodeID) bool) (slots, spare int) {
	slots = countNodes(w.nodes[:w.k], up)
	if w.sloppy {
		spare = max(countNodes(w.r.Members(), up)-slots, 0)
	}
	return slots, spare
}

// enough reports whether so many slots and fallbacks meet the quorum.
func (w *write) enough(slots, spare int) bool { return slots >= w.needPW && slots+spare >= w.need }

// awaitOthersOrRefuse ends an isolated attempt. If other nodes may be back unnoticed, it waits for them and plans anew.
func (w *write) awaitOthersOrRefuse() {
	mayBeUp := func(node ring.NodeID) bool { return w.r.Reachable(node) || !w.r.longAbsent(node) }
	hopeful := time.Now().Before(w.noticeDeadline()) && w.r.reachesMajority() && w.enough(w.takers(mayBeUp))
	if !hopeful {
		w.o.finish(wire.QuorumNotMet, w.notMet(w.takers(w.r.Reachable)))
		return
	}
	if started := w.r.goroutines.Go(w.awaitOthers); !started {
		w.o.giveUp()
	}
}

func (w *write) awaitOthers() {
	until := w.noticeDeadline()
	for tries := 0; w.isolated() && !w.o.Forsaken() && time.Now().Before(until); tries++ {
		if slept := w.r.backOff(tries, until); !slept {
			w.o.giveUp()
			return
		}
	}
	w.o.plan()
}

func countNodes(nodes []ring.NodeID, counts func(ring.NodeID) bool) (n int) {
	for _, node := range nodes {
		if counts(node) {
			n++
		}
	}
	return n
}
