package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
)

// handle takes a request through its stages, and serves it if all let it go on. A stage that reports false has answered the
// request, or holds it. A held request begins here again, because the gate may have changed while it waited.
func (v Turn) handle(r *wire.Request) {
	grant, hasRoom := v.passLinks(r)
	if grant != nil {
		defer grant.Done()
	}
	goesOn := hasRoom && v.passAdmission(r) && v.passDisk(r) && v.passDeliveries(r)
	if goesOn {
		v.serve(r)
	}
}

// passAdmission is the stage that does with r what its verdict says.
func (v Turn) passAdmission(r *wire.Request) (goesOn bool) {
	if Late(r) {
		v.env.Fail(r, wire.Deadline, "the deadline passed before the work was done")
		return false
	}
	v.applyDoubts()
	switch verdict := v.decide(r); verdict.Action {
	case admission.Run:
		return true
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
		v.Log().HoldUntilApplied(v, r)
	}
	return false
}

// Hold keeps r until the gate changes or r's deadline passes.
func (v Turn) Hold(r *wire.Request) {
	added := v.held.Add(r)
	if !added {
		v.env.Fail(r, wire.Overload, "too many requests wait for the partition to move")
	}
}

// RetryHeld gives held requests another try. They are older than all that wait for a link or the disk, and stay ahead of
// those. If calls turn out to be slow, the rest of them return to the inbox's fair queue.
func (v Turn) RetryHeld() {
	requests := v.held.TakeAll()
	if len(requests) == 0 {
		return
	}
	mayYield := v.waiting.Empty() && !v.links.hasWaiting()
	began := time.Now()
	var rest []*wire.Request
	retry := func() {
		for _, r := range requests {
			if mayYield && r.Ticket().QueuesFairly() && time.Since(began) > shortTurn {
				rest = append(rest, r)
				continue
			}
			v.inbox.Progress.Note() // together they may take longer than stuckAfter
			v.handle(r)
		}
	}
	v.waiting.AddAhead(func() { v.links.runAhead(retry) })
	for _, r := range slices.Backward(rest) {
		queued := v.inbox.PutBack(r)
		if !queued {
			v.refuseStopped(r)
		}
	}
}

// failOverdue answers the held requests whose deadline has passed.
func (v Turn) failOverdue() {
	v.held.DropLate(func(r *wire.Request) {
		v.env.Fail(r, wire.Deadline, "the partition was about to move or had no leader, and the deadline passed")
	})
}

// serve runs a request that has passed all stages.
func (v Turn) serve(r *wire.Request) {
	switch {
	case r.Call.Imports():
		v.importRecords(r)
	case r.Op == wire.OpConsensus && v.ID.Fallback == "":
		v.JoinLog().Handle(v, r)
	case r.Exact:
		v.JoinLog().Serve(v, r)
	case r.Op == wire.OpEffect:
		v.effect(r)
	case r.Op == wire.OpCommand, r.Op == wire.OpRead:
		v.serveWithoutLog(r)
	default:
		v.env.Fail(r, wire.BadRequest, "vnodes run commands, reads and effects")
	}
}

// serveWithoutLog has the user's vnode answer a command or a query.
func (v Turn) serveWithoutLog(r *wire.Request) {
	ready := v.refreshFor(r)
	if !ready {
		return
	}
	switch {
	case r.Op == wire.OpCommand:
		v.command(r)
		v.ranges.NoteCommand()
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

// HasCommands reports whether callers' commands wait for the worker or a link. What is posted later may run before them.
func (v *Vnode) HasCommands() bool {
	return v.inbox.HasCommands() || v.links.hasWaiting()
}

// hasPacedCalls reports whether calls wait for a flush, or for this leader to apply its log.
func (v Turn) hasPacedCalls() bool {
	leads := v.Log() != nil && v.Log().Ready()
	return v.waiting.Has(diskqueue.Callers) || leads && v.held.HasCalls()
}

const drainPoll = 2 * time.Millisecond

// Drain waits until the worker has run all that is queued, commands included; false if the vnode has stopped. It is for a
// vnode that gets no new commands.
func (v *Vnode) Drain() bool {
	for {
		var more bool
		ran := v.Do(func(v Turn) { more = v.HasCommands() || v.hasPacedCalls() })
		if !ran || !more {
			return ran
		}
		time.Sleep(drainPoll)
	}
}

// RunsSlowCalls reports whether something posted now would probably wait for a slow handler.
func (v Turn) RunsSlowCalls() bool { return v.inbox.RunsSlowCalls() }

// Late reports whether r's deadline has passed, by the monotonic clock.
func Late(r *wire.Request) bool { return !r.Deadline.IsZero() && time.Until(r.Deadline) <= 0 }
