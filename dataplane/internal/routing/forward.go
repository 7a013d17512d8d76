package routing

import (
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/slowcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// forward passes the operation to the next node that can coordinate it.
func (o *operation) forward() {
	if o.Forsaken() {
		o.endAbandoned()
		return
	}
	i := o.candidate()
	if i < 0 {
		if o.deferred {
			o.deferred = false
			o.retry() // coordinate here after all: the others may think this node down, or the nearer one is gone
			return
		}
		if o.late.Load() || o.lastCode == wire.NotReadable && o.ring.Policy.Changed != 0 {
			o.retry() // a live replica is waiting for a transfer, an election or a conversion, which will end
			return
		}
		// An owner with a full disk or queue is up, so no fallback may replace it, and an immediate retry would
		// add load. If every coordinator reported too few replicas, they have already waited.
		if o.full() || o.lastCode == wire.QuorumNotMet || o.ownerDownNoHints() || !o.askFallback() && (o.allReplicasDown() || !o.retryBriefly()) {
			o.expire()
		}
		return
	}
	o.pass(i)
}

// pass has the node of slot i coordinate the operation.
func (o *operation) pass(i int) {
	o.tried |= 1 << i
	if o.encoded == nil {
		o.encoded = wire.AppendCall(nil, &o.call)
	}
	if o.op == wire.OpQuery && len(o.slots) > 1 {
		o.relay(i)
		return
	}
	o.send(o.slots[i].Node, 0, o.encoded, o.answered)
}

// candidate returns a readable slot whose node is up and untried, or -1. Queries rotate among equal slots.
// Commands always go to the preferred leader, because two coordinators of one key would supersede each other.
// Avoided nodes come last.
func (o *operation) candidate() int {
	if o.pinned {
		return -1
	}
	last := -1
	k := len(o.slots)
	start := 0
	if k > 1 && o.op == wire.OpQuery && !o.exact {
		start = int(o.r.rotation.Add(1) % uint32(k))
	}
	preferred := leaders.Of(o.r.Local).Slots(o.part, o.slots)
	for j := range k {
		i := preferred[(start+j)%k]
		node := o.slots[i].Node
		if o.tried&(1<<i) == 0 && !o.slots[i].CatchingUp && node != o.r.Self && (o.ownerUp || o.r.Up(node)) {
			if !o.r.Avoided(node) {
				return i
			}
			last = i
		}
	}
	return last
}

// answerFunc receives the result of a forwarded operation.
type answerFunc func(node ring.NodeID, code wire.Code, epoch uint64, body []byte)

// send forwards the operation to node.
func (o *operation) send(node ring.NodeID, flags wire.Flags, body []byte, answered answerFunc) {
	if o.mayWaitFor(node) {
		o.sendWhenRoom(node, flags, body, answered)
	} else {
		o.sendNow(node, flags, body, answered)
	}
}

func (o *operation) sendNow(node ring.NodeID, flags wire.Flags, body []byte, answered answerFunc) {
	if !o.exact || o.from != "" {
		flags |= wire.FlagNoHop
	}
	if o.info.N == 1 && flags&wire.FlagFallback == 0 && o.r.Held(node, o.service, o.part) {
		flags |= wire.FlagHeld
	}
	begun := time.Now()
	until := o.tryDeadline()
	o.ask(node, o.header(o.op, flags), body, until, func(f wire.Frame, err error) {
		code, epoch, body := cluster.Outcome(f, err)
		if code != wire.OK && o.repeatable() && time.Since(begun) >= until.Sub(begun)*3/4 && o.r.Up(node) {
			o.late.Store(true)
		}
		if code == wire.Deadline && o.op == wire.OpCommand && until.Before(o.deadline) {
			o.tryTimedOut = slowcall.TimedOut(begun, until)
		}
		answered(node, code, epoch, body)
	})
}

// tryDeadline leaves time for another node if there is one and the operation may run twice. A long value would only
// be sent again beside itself, and a slow handler run again.
func (o *operation) tryDeadline() time.Time {
	if o.exact || !o.repeatable() || o.awaitsHandler() || len(o.call.Body) > wire.LongBody || len(o.slots) == 1 && o.info.N > 1 {
		return o.deadline
	}
	return time.Now().Add(time.Until(o.deadline) / 2)
}

// answered handles the reply of a local or remote coordinator.
func (o *operation) answered(node ring.NodeID, code wire.Code, epoch uint64, body []byte) {
	o.heard(node, code)
	v := judge(code)
	if v != final && o.lastCode != wire.QuorumNotMet && !(code == wire.Unavailable && o.full()) { // keep the most actionable reason
		o.lastCode, o.lastText = code, body
	}
	switch {
	case v == replan:
		o.ownerUp = o.ownerUp || code == wire.OwnerUp
		o.noteEpoch(ring.Epoch(epoch), node)
		o.retry()
	case code == wire.QuorumNotMet && node != o.r.Self && o.repeatable() && !o.noHop():
		o.lastCode, o.lastText = code, body
		o.ran = true
		o.forward() // that coordinator may be the one that is disconnected
	case v == final && o.leavesOpen(code):
		o.finish(wire.Maybe, mayHaveRun(code, body))
	case v == final, v == unsure && !o.repeatable(), o.noHop():
		o.finish(code, body)
	case o.timedOut(code):
		o.expire()
	default:
		o.ran = o.ran || v == unsure
		o.forward()
	}
}

// leavesOpen reports whether code is the failure of a retry that says nothing of the try before, which may have run.
func (o *operation) leavesOpen(code wire.Code) bool {
	return o.ran && o.op == wire.OpCommand && code != wire.OK && code != wire.QuorumNotMet && code != wire.Maybe
}

// mayHaveRun returns the text of the Maybe that stands for the failure of a retry; see leavesOpen.
func mayHaveRun(code wire.Code, body []byte) []byte {
	return message("the command may have run, and its retry has failed: %s: %s", code, body)
}

// full reports whether a live replica rejected the operation for lack of disk or queue space.
func (o *operation) full() bool { return o.lastCode == wire.DiskFull || o.lastCode == wire.Overload }

// longAbsence is how long requests wait for a node that is absent, while fallbacks get ready. They always
// wait for one that is down but not absent, since it may have returned unnoticed; see Config.Absent.
const longAbsence = time.Second

// longAbsent reports whether waiting for node is pointless.
func (r *Router) longAbsent(node ring.NodeID) bool {
	return r.Absent(node) >= r.Trips.WaitFor(node, longAbsence, roundtrip.Stream)
}

// allReplicasDown reports whether every node that has a slot is long absent.
func (o *operation) allReplicasDown() bool {
	for i := range o.slots {
		if node := o.slots[i].Node; o.r.Reachable(node) || !o.r.longAbsent(node) {
			return false
		}
	}
	return true
}

// ownerDownNoHints reports whether asking a fallback is pointless: the owner has been absent long enough for
// any hint lease to be known, and there is none.
func (o *operation) ownerDownNoHints() bool {
	return o.op == wire.OpQuery && o.info.N == 1 && !o.noHop() && o.allReplicasDown() && !o.r.Held(o.slots[0].Node, o.service, o.part)
}

// relayHedge is how long a coordinator may take over a query before another one is asked
// too: longer than it takes the coordinator itself to ask another replica.
const relayHedge = 100 * time.Millisecond

// relay passes a query to a node that can coordinate it, and to one more if that is slow. The
// first final reply wins; if there is none, the last reply does.
type relay struct {
	o     *operation
	first ring.NodeID
	timer *time.Timer

	mu   sync.Mutex // held for arithmetic only, and to look for another node
	open int        // asked and not answered
	done bool       // the operation goes on without this relay
}

// relay asks the node in slot i first.
func (o *operation) relay(i int) {
	y := &relay{o: o, first: o.slots[i].Node, open: 1}
	y.mu.Lock() // the hedge's answer reads the timer
	if wait := o.r.Trips.WaitMajority(relayHedge, roundtrip.Call); o.mayBeSlow() {
		y.timer = time.AfterFunc(wait-hedgeAfter, y.hedgeIfSilent)
	} else {
		y.timer = time.AfterFunc(wait, y.hedge)
	}
	y.mu.Unlock()
	y.ask(i)
}

func (y *relay) ask(i int) {
	y.o.send(y.o.slots[i].Node, 0, y.o.encoded, y.answered)
}

// hedgeIfSilent is hedge if the first node is late with a ping. Otherwise it looks again soon.
func (y *relay) hedgeIfSilent() {
	if silent := y.o.r.probe(y.first, time.Since(y.o.began)); silent {
		y.hedge()
		return
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	if !y.done {
		y.timer.Reset(hedgeAfter)
	}
}

// hedge asks one more node, if there is one.
func (y *relay) hedge() {
	y.mu.Lock()
	i := -1
	if !y.done {
		i = y.o.candidate()
	}
	if i < 0 {
		y.mu.Unlock()
		return
	}
	y.o.tried |= 1 << i
	y.open++
	y.mu.Unlock()
	y.ask(i)
}

func (y *relay) answered(node ring.NodeID, code wire.Code, epoch uint64, body []byte) {
	y.mu.Lock()
	y.open--
	switch {
	case y.done:
		y.mu.Unlock()
		return
	case y.open > 0 && replicaFails(code):
		y.mu.Unlock()
		y.hedge()
		return
	}
	y.done = true
	y.mu.Unlock()
	if !y.timer.Stop() {
		y.o.heard(y.first, wire.Deadline)
	}
	y.o.answered(node, code, epoch, body)
}

// verdict is what the code of a coordinator's answer means for the request.
type verdict uint8

const (
	final     verdict = iota // the caller gets it
	elsewhere                // it surely did not run: another node may take it
	replan                   // it surely did not run: the plan was made with the wrong ring
	unsure                   // it may have run
)

// judge classifies the code of a coordinator's reply.
func judge(code wire.Code) verdict {
	switch code {
	case wire.Moved, wire.Stale, wire.Behind, wire.OwnerUp, wire.Busy, wire.NotLeader:
		return replan
	case wire.Unavailable, wire.NotReadable, wire.ShuttingDown, wire.Deadline, wire.ClockAhead, wire.DiskFull, wire.Overload,
		wire.WrongCluster, wire.WrongNode, wire.NotMember:
		return elsewhere
	case wire.Maybe:
		return unsure
	}
	return final
}

// replicaFails reports whether code says that one replica could not answer a read,
// as opposed to an answer that every replica would give.
func replicaFails(code wire.Code) bool {
	switch code {
	case wire.Internal, wire.ServiceError, wire.Corrupt, wire.QuorumNotMet:
		return true
	}
	return judge(code) != final
}

func message(format string, args ...any) []byte { return fmt.Appendf(nil, format, args...) }
