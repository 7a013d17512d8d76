package routing

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// An exact operation is served by the partition's leader. A replica asks its own vnode first, which
// leads, holds the request for an election, or names a better node. Other nodes ask the replicas in
// the order of preference for leadership. A forwarded operation may be
// forwarded once more, around a broken link. Only the node that the caller has asked retries.

// maxMaybes is more than failovers explain: the leader cannot tell whether the command has run.
const maxMaybes = 6

// planExact begins a round of an exact operation. me is this node's slot, or -1.
func (o *operation) planExact(me int) {
	k := len(o.slots)
	switch need := o.call.Copies(k); {
	case need > k:
		o.refuseQuorum(o.quorumName(), need, k)
	case me >= 0 && !o.slots[me].CatchingUp:
		o.tried = 1 << me
		o.dispatch(&wire.Request{
			Op: o.vnodeOp(), Service: o.service, Partition: uint16(o.part), Gen: uint64(o.ring.Gen(o.part)), Epoch: uint64(o.ring.Epoch),
			Call: o.agedCall(), FirstSent: o.firstSent(), Deadline: o.deadline, Caller: o, Replier: (*ownReplica)(o),
			Exact: true, Hasty: o.tries == 0 && o.from == "",
		})
	case o.isForwarded():
		o.decline(me)
	default:
		o.askReplica(-1)
	}
}

func (o *operation) vnodeOp() wire.Op {
	if o.op == wire.OpQuery {
		return wire.OpRead
	}
	return wire.OpCommand
}

func (o *operation) quorumName() string {
	if o.op == wire.OpQuery {
		return "r"
	}
	return "w"
}

// agedCall is the call, marked as a retry if it may have run.
func (o *operation) agedCall() wire.Call {
	c := o.call
	if o.ran || o.op == wire.OpCommand && o.stalled() {
		c.Age = max(time.Since(o.firstSent()), 1)
	}
	return c
}

// firstSent is when the first try of the command left its caller.
func (o *operation) firstSent() time.Time {
	return o.began.Add(-o.call.Age - o.transit)
}

// ownReplica takes the local vnode's reply to an exact operation.
type ownReplica operation

func (o *ownReplica) Reply(code wire.Code, epoch uint64, body []byte) {
	(*operation)(o).exactAnswered(o.r.Self, code, epoch, body)
}

// askReplica forwards to the node in slot i if that is worth a try, else to the next one, else ends
// the round.
func (o *operation) askReplica(i int) {
	if i < 0 || o.pinned || o.tried&(1<<i) != 0 || o.slots[i].Node == o.r.Self || !o.r.Up(o.slots[i].Node) {
		i = o.candidate()
	}
	if i < 0 {
		o.endRound()
		return
	}
	o.tried |= 1 << i
	c := o.agedCall()
	o.send(o.slots[i].Node, 0, wire.AppendCall(make([]byte, 0, c.Size()), &c), o.exactAnswered)
}

// endRound tries again, but only briefly if waiting is unlikely to help.
func (o *operation) endRound() {
	up, voters := 0, 0
	for _, x := range o.slots {
		if x.CatchingUp {
			continue
		}
		voters++
		if o.r.Reachable(x.Node) {
			up++
		}
	}
	need := ring.Majority(voters)
	if up >= need && o.lastCode != wire.DiskFull {
		o.retry()
		return
	}
	if up > 0 && up < need {
		o.lastCode, o.lastText = wire.QuorumNotMet, cluster.NotMet(o.quorumName(), up, need, voters)
	}
	// A client that has waited for the links to break is better off with another node.
	if up < need && o.origin != nil && time.Since(o.began) > o.r.GraceTime() || !o.retryBriefly() {
		o.expire()
	}
}

// exactAnswered handles a replica's reply to an exact operation.
func (o *operation) exactAnswered(node ring.NodeID, code wire.Code, epoch uint64, body []byte) {
	o.heard(node, code)
	better := -1
	if code == wire.NotLeader {
		better = cluster.SlotIndex(o.slots, ring.NodeID(body))
	} else if len(body) > 0 {
		o.noteCause(code, body)
	}
	forwarded := o.isForwarded()
	switch v := judge(code); {
	case forwarded && better >= 0 && node == o.r.Self && !o.noHop() && o.slots[better].Node != o.from && o.r.Up(o.slots[better].Node):
		o.askReplica(better)
	case v == final && o.logMayLackATry() && o.leavesOpen(code):
		o.finish(wire.Maybe, mayHaveRun(code, body))
	case forwarded, v == final:
		o.finish(code, body)
	case code == wire.Overload && o.ran: // giving up would leave the caller with "maybe"
		o.endRound()
	case code == wire.Overload, v == unsure && o.ran && o.maybes == maxMaybes:
		o.expire()
	case code == wire.Deadline && !time.Now().Before(o.deadline), o.timedOut(code): // another try would only hide the cause
		o.expire()
	case v == unsure:
		o.ran = o.op == wire.OpCommand
		o.maybes++
		o.endRound()
	case code == wire.NotLeader, v == elsewhere && code != wire.DiskFull:
		o.askReplica(better)
	default:
		o.noteEpoch(ring.Epoch(epoch), node)
		o.endRound()
	}
}

// logMayLackATry reports whether an earlier try may have an effect that the leader knew nothing of when it answered. The first
// try of a delivery may arrive yet, and that of a blind command may have run while its bucket had no leader. For a blind
// command that was forwarded, the sender applies this rule.
func (o *operation) logMayLackATry() bool {
	return o.call.Flags&wire.CallDeliver != 0 || o.blind && !o.isForwarded()
}

// noteCause keeps why a try has failed. A timeout or an overload is added to the earlier cause, and does not replace it: the
// earlier tries may just have left this one too little time. A repeated overload adds nothing.
func (o *operation) noteCause(code wire.Code, text []byte) {
	refused := code == wire.Overload
	if refused && o.lastCode == wire.Overload {
		return
	}
	timedOut := (code == wire.Deadline || code == wire.Maybe) && !time.Now().Before(o.deadline)
	if (refused || timedOut) && len(o.lastText) > 0 {
		text = message("%s; before that: %s", text, o.lastText)
	}
	o.lastCode, o.lastText = code, text
}
