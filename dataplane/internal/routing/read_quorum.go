package routing

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// readStep is what follows a replica's reply.
type readStep uint8

const (
	askMore    readStep = iota // the attempt goes on, or has ended before
	passOn                     // the reply is the answer
	resolveAll                 // a quorum has replied
	notFound                   // a quorum has found nothing
	tooFew                     // no replica is left to ask
)

// answered handles the reply for slot i, from its node or a fallback.
func (q *read) answered(i int, node ring.NodeID, code wire.Code, epoch uint64, body []byte) {
	switch q.record(i, node, code, epoch, body) {
	case askMore:
		q.askReplicas()
	case passOn:
		q.o.finish(code, body)
	case resolveAll:
		q.resolve()
	case notFound:
		q.repairIfDifferent()
		q.o.finish(wire.NotFound, body)
	case tooFew:
		q.quorumFailed(q.notMet(len(q.replies), q.slotted))
	}
}

// record counts a reply. With any step but askMore it has closed the attempt, and the caller continues the operation.
func (q *read) record(i int, node ring.NodeID, code wire.Code, epoch uint64, body []byte) (step readStep) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open--; q.closed {
		return askMore
	}
	switch {
	case replicaFails(code):
		q.fail(node, code, ring.Epoch(epoch), body)
	case q.need == 1, code != wire.OK && code != wire.NotFound:
		step = passOn
	case code == wire.OK:
		q.replies = append(q.replies, body)
	default:
		q.missing++
	}
	if !replicaFails(code) && !q.isFallback(i) {
		q.slotted++
	}
	switch {
	case step == passOn:
	case len(q.replies) >= q.need && q.slotted >= q.needPR:
		step = resolveAll
	case q.missing >= q.need && q.slotted >= q.needPR:
		step = notFound
	case q.next == q.n && q.open == 0:
		step = tooFew
	default:
		// OK and NotFound replies do not add up: one kind must reach need.
		q.want = max(q.want, q.need+min(q.missing, len(q.replies)))
		return askMore
	}
	q.closed = true
	q.o.budget.Give(q.held)
	if q.hedging != nil {
		q.hedging.Stop()
	}
	return step
}

// fail notes why a replica does not count. It is called with mu held.
func (q *read) fail(node ring.NodeID, code wire.Code, epoch ring.Epoch, body []byte) {
	if q.code != wire.Overload {
		q.code, q.text = code, body
	}
	if judge(code) == replan {
		q.outdated = true
		q.o.noteEpoch(epoch, node)
	}
}

// repairIfDifferent schedules a read repair unless the replies agree.
func (q *read) repairIfDifferent() {
	if slices.ContainsFunc(q.replies, func(reply []byte) bool { return q.missing > 0 || !bytes.Equal(reply, q.replies[0]) }) {
		q.o.repairLater()
	}
}

// resolve has the service combine the replies, and answers the caller.
func (q *read) resolve() {
	o := q.o
	q.repairIfDifferent()
	reply, err := o.r.Local.Resolve(o.service, o.part, o.call.Body, q.replies)
	if err != nil {
		e := cluster.AsError(err)
		o.finish(e.Code, []byte(e.Message))
		return
	}
	o.finish(wire.OK, reply)
}

// quorumFailed ends an attempt that too few replicas answered.
func (q *read) quorumFailed(why []byte) {
	o := q.o
	switch {
	case q.outdated:
		o.lastCode, o.lastText = q.code, q.text
		o.retry()
	case len(q.slots) == 1:
		o.answered(o.r.Self, q.code, 0, q.text)
	case q.code == wire.Overload:
		o.finish(wire.Overload, append(why, "; "+string(q.text)...))
	case !time.Now().Before(o.deadline):
		o.finish(wire.Deadline, append(why, " before the deadline"...))
	case !o.retryBriefly():
		o.finish(wire.QuorumNotMet, why)
	}
}

// notMet describes which quorum, R or PR, the replies do not meet.
func (q *read) notMet(answers, slotted int) []byte {
	if slotted < q.needPR {
		return cluster.NotMet("pr", slotted, q.needPR, len(q.slots))
	}
	return cluster.NotMet("r", answers, q.need, len(q.slots))
}

// readQuorum is how many of the readable slots must answer query c.
func readQuorum(info *wire.ServiceInfo, c *wire.Call, readable int) int {
	if !info.Resolves && c.Quorum == wire.QuorumDefault && c.Primary == wire.QuorumDefault {
		return 1
	}
	return max(cluster.Quorum(c.Quorum, readable), cluster.PrimaryQuorum(c.Primary, readable), 1)
}
