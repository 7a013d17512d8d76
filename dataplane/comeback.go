package dataplane

import "time"

// noticeWithin is within what time of its return a node is known to be back.
const noticeWithin = redialWait + 2*tendEvery

// A write can miss its quorum because a replica was down when the effect was sent, and that replica may be
// back by the time the failure is known. So before the write fails, its effect is resent to the replicas
// that are up now or come up shortly. It keeps its stamp, so it cannot replace later writes.

// await keeps the caller waiting if slots that could not be reached may yet make up what
// got slots and spare fallbacks fall short by. It is called with mu held.
func (w *write) await(got, spare int) bool {
	if w.waits {
		return true
	}
	if w.waited {
		return false
	}
	maybe := 0
	hopeful := time.Now().Before(w.o.began.Add(noticeWithin)) && w.r.inTouch()
	for i := range w.k {
		if w.away[i] && (w.r.up(w.nodes[i]) || hopeful && !w.r.away(w.nodes[i])) {
			maybe++
		}
	}
	w.waited = true
	w.waits = got+maybe >= w.needPW && got+spare+maybe >= w.need && w.r.spawn(w.retry)
	return w.waits
}

// inTouch reports whether this node reaches most other members, or at least their hosts. If not, it is
// probably the one that is cut off, and should fail fast so that callers try another node.
func (r *Router) inTouch() bool {
	members := r.members()
	up := 0
	for _, node := range members {
		if node == r.self || r.up(node) || r.absent(node) > 0 {
			up++
		}
	}
	return up > len(members)/2
}

// retry brings the effect to the slots that are away as their nodes come up, until the
// write is concluded or one that is back would be known to be.
func (w *write) retry() {
	until := w.o.began.Add(min(noticeWithin, w.until.Sub(w.o.began)/2))
	for tries := 0; w.sendAgain(); tries++ {
		if !time.Now().Before(until) || !w.r.sleep(wait(tries), until) {
			break
		}
	}
	w.mu.Lock()
	w.waits = false
	w.checkQuorum()
}

// sendAgain sends the effect to the slots that are away and whose nodes are up; false if
// there is no use in trying once more.
func (w *write) sendAgain() bool {
	for i := range w.k {
		w.mu.Lock()
		if w.closed || w.o.Forsaken() {
			w.mu.Unlock()
			return false
		}
		node := w.nodes[i]
		again := w.away[i] && w.r.up(node)
		if again {
			w.away[i], w.state[i] = false, waiting
		}
		w.mu.Unlock()
		if again {
			h := w.fresh
			h.Slot = uint8(i)
			w.send(i, node, h, w.until)
		}
	}
	return true
}
