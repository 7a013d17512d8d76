package routing

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// What a write does when the ring changes under it.

// moved handles a replica whose ring differs from the one the write was planned with. Stale
// means that this quorum may not overlap those of newer rings, so a blind command is replanned.
// Otherwise the effect is redirected to the slot's current node.
func (w *write) moved(i int, node ring.NodeID, code wire.Code, epoch ring.Epoch) {
	if (code == wire.Stale || code == wire.Moved && w.readable > 0) && w.o.blind && w.abandon(false) {
		w.o.lastCode, w.o.lastText = code, nil
		w.o.noteEpoch(epoch, node)
		w.o.retry()
		return
	}
	if !w.r.goroutines.Go(func() { w.redirect(i, node, epoch) }) {
		w.mark(i, failed)
	}
}

// redirect sends slot i's effect to the node that has the slot now. A replica set that was
// rebuilt meanwhile does not count: its quorums may not overlap this write's.
func (w *write) redirect(i int, node ring.NodeID, epoch ring.Epoch) {
	until := w.hintDeadline()
	w.r.CatchUp(w.r.stop, epoch, node, until)
	if g := w.r.Rings.Ring(); g.Epoch == w.ring.Epoch || w.redirects[i] > 0 {
		w.r.backOff(int(w.redirects[i]), until)
	}
	w.redirects[i]++
	g := w.r.Rings.Ring()
	now := g.Assignments[w.part]
	switch {
	case uint64(now.Rebuilt) > w.fresh.Gen || i >= len(now.Replicas) || !w.follow(i, now.Replicas[i].Node):
		w.mark(i, failed)
		return
	case w.redirects[i] > maxRedirects:
		w.missed(i, true) // the node has just started, and does not know the ring yet
		return
	}
	h := w.fresh
	h.Gen, h.Epoch = uint64(now.Gen), uint64(g.Epoch)
	w.send(i, now.Replicas[i].Node, h, until)
}

// follow records that slot i has moved to node. It returns false if node already has another
// slot of this write, and so the effect.
func (w *write) follow(i int, node ring.NodeID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if j := w.slotOf(node); j >= 0 && j != i {
		return false
	}
	w.nodes[i] = node
	return true
}

// recounted returns the ring in force, if it has given the partition more or fewer slots than the write was
// planned for, or only a new gen. It returns nil if nodes were replaced, or the slots now take writes only from a
// leader.
func (w *write) recounted() *ring.Ring {
	g := w.r.Rings.Ring()
	if g.Gen(w.part) == w.ring.Gen(w.part) || w.clockAhead || !time.Now().Before(w.until) {
		return nil
	}
	info, _ := w.r.Local.Service(w.o.service)
	before, now := w.o.slots, g.Slots(info.Name, w.part, info.N)
	lacks := func(slots, some []ring.Replica) bool {
		return slices.ContainsFunc(some, func(s ring.Replica) bool { return cluster.SlotIndex(slots, s.Node) < 0 })
	}
	if lacks(before, now) && lacks(now, before) || info.IsExact(w.o.call.Bucket) {
		return nil
	}
	return g
}

// replicateToNewSlots goes on with a write that has missed its quorum. Its effect goes to the slots of g, the result of
// recounted, which count from zero. The command does not run again.
func (w *write) replicateToNewSlots(g *ring.Ring) {
	o := w.o
	o.info, _ = w.r.Local.Service(o.service)
	o.ring, o.slots, o.ran = g, g.Slots(o.info.Name, o.part, o.info.N), true
	if next := o.newWrite(-1); next != nil {
		next.req.Ahead, next.req.Reserve = w.req.Ahead, w.req.Reserve
		next.Spread(w.effect, w.reply)
	}
}
