package routing

import "time"

// noticeWithin bounds the time it takes to detect that a node is back: a redial and two ticks of the transport.
const noticeWithin = 350 * time.Millisecond

// A write can miss its quorum because a replica was down when the effect was sent, and that replica may be
// back by the time the failure is known. So before the write fails, its effect is resent to the replicas
// that are up now or come up shortly. It keeps its stamp, so it cannot replace later writes.

// await starts the retry if the unreachable slots could still complete the quorum, given got
// slots and spare fallbacks that have acknowledged. It reports whether the write keeps waiting.
// It is called with mu held.
func (w *write) await(got, spare int) bool {
	if w.waited {
		return w.waits
	}
	maybe := 0
	hopeful := time.Now().Before(w.o.began.Add(noticeWithin)) && w.r.reachesMajority()
	for i := range w.k {
		if w.unreachable[i] && (w.r.Up(w.nodes[i]) || hopeful && !w.r.longAbsent(w.nodes[i])) {
			maybe++
		}
	}
	w.waited = true
	w.waits = got+maybe >= w.needPW && got+spare+maybe >= w.need && w.r.goroutines.Go(w.retry)
	return w.waits
}

// reachesMajority reports whether this node reaches most other members, or at least their hosts. If not, it is
// probably the one that is cut off, and should fail fast so that callers try another node.
func (r *Router) reachesMajority() bool {
	members := r.Members()
	up := 0
	for _, node := range members {
		if r.Reachable(node) || r.Absent(node) > 0 {
			up++
		}
	}
	return up > len(members)/2
}

// retry resends the effect to unreachable slots as their nodes come up, until the write ends or
// a returned node would have been detected.
func (w *write) retry() {
	until := w.o.began.Add(min(noticeWithin, w.until.Sub(w.o.began)/2))
	for tries := 0; w.sendAgain(); tries++ {
		if !time.Now().Before(until) || !w.r.backOff(tries, until) {
			break
		}
	}
	w.mu.Lock()
	w.waits = false
	w.mu.Unlock()
	w.checkQuorum()
}

// sendAgain sends the effect to the unreachable slots whose nodes are up now. It returns false
// if the write has ended or was abandoned.
func (w *write) sendAgain() bool {
	for i := range w.k {
		w.mu.Lock()
		if w.closed || w.o.Forsaken() {
			w.mu.Unlock()
			return false
		}
		node := w.nodes[i]
		again := w.unreachable[i] && w.r.Up(node)
		if again {
			w.unreachable[i], w.state[i] = false, waiting
		}
		w.mu.Unlock()
		if again {
			w.send(i, node, w.fresh, w.until)
		}
	}
	return true
}
