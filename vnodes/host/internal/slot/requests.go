package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
)

// handle does with one request what its verdict says. Worker only.
func (v *Vnode) handle(r *wire.Request) {
	if Late(r) {
		v.env.Fail(r, wire.Deadline, "the deadline passed before the work was done")
		return
	}
	v.applyDoubts()
	switch verdict := v.decide(r); verdict.Action {
	case admission.Run:
		runs := v.paceWrite(r)
		if runs {
			v.serve(r)
		}
	case admission.Refuse:
		v.env.Fail(r, verdict.Code, verdict.Message)
	case admission.FetchRing:
		v.table.FetchAndRetry(r)
	case admission.Wait:
		v.Hold(r)
	case admission.WaitForHold:
		v.Hold(r)
		v.retryAfterHold()
	case admission.WaitForLog:
		v.Log().HoldUntilApplied(r)
	}
}

// Hold keeps r until the gate changes or r's deadline passes. Worker only.
func (v *Vnode) Hold(r *wire.Request) {
	held := v.held.add(r)
	if !held {
		v.env.Fail(r, wire.Overload, "too many requests wait for the partition to move")
	}
}

// RetryHeld gives held requests another try. They are older than all that wait for the disk, and stay ahead of those.
// If calls turn out to be slow, the rest of them take turns in the inbox again. Worker only.
func (v *Vnode) RetryHeld() {
	held := v.held.takeAll()
	if len(held) == 0 {
		return
	}
	mayYield := v.waiting.empty() && !v.links.hasWaiting()
	began := time.Now()
	var rest []*wire.Request
	handle := v.handleNew
	if v.links.hasWaiting() { // they must not queue behind later commands of their keys
		handle = v.handle
	}
	v.waiting.addAhead(func() {
		for _, r := range held {
			if mayYield && r.Ticket.TakesTurns() && time.Since(began) > shortTurn {
				rest = append(rest, r)
				continue
			}
			v.inbox.progress.note() // together they may take longer than stuckAfter
			handle(r)
		}
	})
	for _, r := range slices.Backward(rest) {
		queued := v.inbox.putBack(r)
		if !queued {
			v.refuseStopped(r)
		}
	}
}

// failOverdue answers the held requests whose deadline has passed. Worker only.
func (v *Vnode) failOverdue() {
	v.held.dropLate(func(r *wire.Request) {
		v.env.Fail(r, wire.Deadline, "the partition was about to move or had no leader, and the deadline passed")
	})
}

// serve runs a request that has been admitted. Worker only.
func (v *Vnode) serve(r *wire.Request) {
	switch {
	case r.Call.Imports():
		v.importRecords(r)
	case v.deliveries.mustWait(r):
		v.lineUp(r)
	case r.Op == wire.OpConsensus && v.ID.Fallback == "":
		v.JoinLog().Handle(r)
	case r.Exact:
		v.JoinLog().Serve(r)
	case r.Op == wire.OpEffect:
		v.effect(r)
	case r.Op == wire.OpCommand, r.Op == wire.OpRead:
		v.serveWithoutLog(r)
	default:
		v.env.Fail(r, wire.BadRequest, "vnodes run commands, reads and effects")
	}
}

// serveWithoutLog has the user's vnode answer a command or a query. Worker only.
func (v *Vnode) serveWithoutLog(r *wire.Request) {
	ready := v.refreshFor(r)
	if !ready {
		return
	}
	switch {
	case r.Op == wire.OpCommand:
		v.command(r)
	case v.Service.Quick, r.BetweenCommands:
		v.answerInTurn(r)
	default:
		v.SubmitQuery(r)
	}
}

// exact reports whether commands to bucket go through the log.
func (v *Vnode) exact(g *Gate, bucket string) bool {
	return v.Service.Info.Exact != nil && g.Voting != nil && !g.Voting.Sole && v.Service.Info.Exact(bucket)
}
