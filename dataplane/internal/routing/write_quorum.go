package routing

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// mark sets the state of slot i and re-evaluates the quorum.
func (w *write) mark(i int, s slotState) {
	w.mu.Lock()
	w.state[i] = s
	switch {
	case w.phase != writeOpen:
	case i == w.me: // the other slots may have waited for this one
		w.o.heard(w.r.Self, wire.Maybe)
	default:
		w.o.heard(w.nodes[i], wire.OK)
	}
	w.mu.Unlock()
	w.checkQuorum()
}

// checkQuorum answers the caller as soon as the outcome is certain. It follows every change of a slot's state.
func (w *write) checkQuorum() {
	switch d := w.decide(); {
	case d.met:
		w.o.finish(wire.OK, w.reply)
	case d.next != nil:
		w.replicateToNewSlots(d.next)
	case d.why != nil:
		w.quorumFailed(d)
	}
}

// decision is how an attempt ends. The zero value says that it goes on, or has ended before.
type decision struct {
	met        bool
	next       *ring.Ring // the slots have changed: replicate to those of this ring
	why, full  []byte     // which quorum is not met, and the message of a full replica, if any
	clockAhead bool
}

// decide closes the attempt if its outcome is certain.
//
// A command that is not blind also waits for the local disk. It read the local copy; if a crash lost its
// write here, the next command would read the same old value and the two would count as one. A blind
// command read nothing, and its stamp is never reissued.
func (w *write) decide() (d decision) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.phase != writeOpen {
		return d
	}
	got, open, spare, spareOpen := w.count()
	read, readOpen, needRead := w.readableQuorum()
	met := got >= w.needPW && got+spare >= w.need && read >= needRead
	lost := got+open < w.needPW || got+open+spare+spareOpen < w.need || read+readOpen < needRead
	durable := w.me < 0 || w.state[w.me] == acked
	if !lost || !durable {
		d.met = met && (w.o.blind && w.readable == 0 || durable)
		if d.met {
			w.phase = writeClosed
		}
		return d
	}
	d.next = w.recounted()
	switch {
	case d.next != nil:
		w.phase = writeClosed
	case open > 0 && !w.counted:
		if w.counting == nil {
			w.counting = time.AfterFunc(w.r.Trips.Wait(countFor, 2), w.countEnds)
		}
	default:
		w.await(got, spare)
		if w.resend == resendOver {
			w.phase = writeClosed
			d = decision{why: w.notMet(got, spare), full: w.full, clockAhead: w.clockAhead}
		}
	}
	return d
}

// count returns the acknowledged and the pending slots (got, open), and for a sloppy write the
// same for fallbacks (spare, spareOpen). No node counts twice.
func (w *write) count() (got, open, spare, spareOpen int) {
	for i := range w.k {
		switch w.state[i] {
		case acked:
			got++
		case pending:
			open++
		case hinting:
			spareOpen++
		case hinted:
			if w.hintNode[i] != "" {
				spare++
			}
		}
	}
	if !w.sloppy {
		return got, open, 0, 0
	}
	return got, open, spare, spareOpen
}

// readableQuorum counts the acknowledged and the pending slots among those that serve reads while the count
// changes, and says how many the write needs. It is called with mu held.
func (w *write) readableQuorum() (got, open, need int) {
	if w.readable == 0 || w.sloppy {
		return 0, 0, 0
	}
	for _, s := range w.state[:w.readable] {
		switch s {
		case acked:
			got++
		case pending:
			open++
		}
	}
	return got, open, min(cluster.Quorum(w.o.call.Quorum, w.readable), w.readable)
}

// countEnds stops waiting for replies and reports the current count.
func (w *write) countEnds() {
	w.mu.Lock()
	w.counted = true
	w.mu.Unlock()
	w.checkQuorum()
}

// notMet describes which quorum is not met by got slots and, if they count, spare fallbacks. It is called
// with mu held.
func (w *write) notMet(got, spare int) []byte {
	if read, _, need := w.readableQuorum(); read < need {
		return cluster.NotMet("w", read, need, w.readable)
	}
	if got < w.needPW {
		return cluster.NotMet("pw", got, w.needPW, w.k)
	}
	return cluster.NotMet("w", got+spare, w.need, w.k)
}

// quorumFailed ends an attempt that missed its quorum. If replicas rejected this node's clock, a blind
// command goes to another coordinator. The code is never Overload,
// which would promise that nothing ran.
func (w *write) quorumFailed(d decision) {
	if d.clockAhead && w.written != nil {
		w.written.Retract() // its future stamp would hide later writes
	}
	switch {
	case d.clockAhead && w.o.blind && w.o.isForwarded(): // finish would make a Maybe of ClockAhead, without the advice
		w.o.finish(wire.QuorumNotMet, adviseOnClocks(d.why))
	case d.clockAhead && w.o.blind:
		w.o.ran = true
		w.o.answered(w.r.Self, wire.ClockAhead, uint64(w.ring.Epoch), d.why)
	case w.o.Forsaken(): // this node did not wait for returning replicas; the next coordinator will
		w.o.ran = true
		w.o.endAbandoned()
	default:
		w.o.finish(wire.QuorumNotMet, append(d.why, d.full...))
	}
}

func adviseOnClocks(why []byte) []byte {
	return message("%s; the clocks of the nodes differ by over 500 ms: set them", why)
}

// noticeWithin bounds the time it takes to detect that a node is back: a redial and two ticks of the transport.
const noticeWithin = 350 * time.Millisecond

// noticeTime is noticeWithin, or the time to dial the farthest node.
func (w *write) noticeTime() time.Duration { return w.r.Trips.Wait(noticeWithin, roundtrip.Call) }

// noticeDeadline is when the write stops waiting for nodes to return.
func (w *write) noticeDeadline() time.Time {
	return w.o.began.Add(min(w.noticeTime(), w.until.Sub(w.o.began)/2))
}

// A write can miss its quorum because a replica was down when the effect was sent, and that replica may be
// back by the time the failure is known. So before the write fails, its effect is resent to the replicas
// that are up now or come up shortly. It keeps its stamp, so it cannot replace later writes.

// await starts the retry if the unreachable slots could still complete the quorum, given got
// slots and spare fallbacks that have acknowledged. It does so at most once.
// It is called with mu held.
func (w *write) await(got, spare int) {
	if w.resend != resendNotBegun {
		return
	}
	maybe := 0
	hopeful := time.Now().Before(w.o.began.Add(w.noticeTime())) && w.r.reachesMajority()
	for i := range w.k {
		if w.unreachable[i] && (w.r.Up(w.nodes[i]) || hopeful && !w.r.longAbsent(w.nodes[i])) {
			maybe++
		}
	}
	w.resend = resendOver
	if got+maybe < w.needPW || got+spare+maybe < w.need {
		return
	}
	if started := w.r.goroutines.Go(w.retry); started {
		w.resend = resending
	}
}

// reachesMajority reports whether this node reaches most other members, or at least their hosts. If not, it is
// probably the one that is disconnected, and should fail fast so that callers try another node.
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
	until := w.noticeDeadline()
	for tries := 0; w.sendAgain(); tries++ {
		if !time.Now().Before(until) || !w.r.backOff(tries, until) {
			break
		}
	}
	w.mu.Lock()
	w.resend = resendOver
	w.mu.Unlock()
	w.checkQuorum()
}

// sendAgain sends the effect to the unreachable slots whose nodes are up now. It returns false
// if the write has ended or was abandoned.
func (w *write) sendAgain() bool {
	for i := range w.k {
		w.mu.Lock()
		if w.phase != writeOpen || w.o.Forsaken() {
			w.mu.Unlock()
			return false
		}
		node := w.nodes[i]
		again := w.unreachable[i] && w.r.Up(node)
		if again {
			w.unreachable[i] = false
			w.state[i] = pending
		}
		w.mu.Unlock()
		if again {
			w.send(i, node, w.fresh, w.until)
		}
	}
	return true
}
