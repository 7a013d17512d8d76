package record

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Other packages read a Header's fields, but change them only through its methods. Most events change several fields
// that must agree, and a field that one event sets must be cleared by others: a retry that left Exhausted set would
// count the next outcome as exhausted, even a success. With the transitions side by side, whoever adds a field can
// see which of them it concerns. They change only the header. Timers, messages and Store.Save are the caller's.
//
//	from                      by                to
//	running, undoing or held  GoOn              running or undoing
//	running, undoing or held  Hold              held
//	running, undoing or held  Decide, then End  completed, failed, canceled or killed
//	any of those four         Revive            running
//
// This file has the transitions of a run's state. Those of its cancels are in cancel.go, those of its parents in
// parents.go, and those of its journal in course.go.

// WaitFor notes the steps whose outcome lets the function go on.
func (h *Header) WaitFor(steps []int) { h.Waiting = steps }

// GoOn follows a replay whose code fits the journal.
func (h *Header) GoOn(undoing bool) {
	h.State = Running
	if undoing {
		h.State = Undoing
	}
	h.Held = nil
}

// Hold suspends the run. If it is held already, only the reason changes.
func (h *Header) Hold(now time.Time, reason string) {
	h.State = Held
	if h.Held == nil {
		h.Held = &Hold{Since: now.UnixMicro(), Known: true}
	}
	h.Held.Reason = reason
}

// MarkOverdue notes that the run has not ended in time.
func (h *Header) MarkOverdue() { h.Overdue = true }

// MarkExhausted notes that the run is about to fail because a step ran out of tries.
func (h *Header) MarkExhausted() { h.Exhausted = true }

// Decide gives the run its final state. End must follow, once the parents have their answers, which depend on that state.
func (h *Header) Decide(final State) { h.State = final }

// End drops what only an open run has.
func (h *Header) End(tx *ringcore.Tx) {
	h.Ended = h.NextTime(tx)
	if h.State != Completed {
		h.keepPastParents(h.FormerParents...)
		h.FormerParents = h.Parents
	} else if len(h.Parents) > 0 {
		h.CompletedFor = h.Parents
	}
	h.Deadline = 0
	h.Parents = nil
	h.Waiting = nil
	h.Gathering.End()
	h.Held = nil
	h.Queued = 0
	h.Overdue = false
}

// NoteFailure follows the End of a run that has failed with a problem.
func (h *Header) NoteFailure(p *typed.Problem) {
	if h.IsRefusedBy(p) {
		h.RefusedAt = h.Ended
	} else {
		h.FaultedAt = h.Ended
	}
}

// KeepClosing notes that a killed run needs another turn to cancel its steps.
func (h *Header) KeepClosing() { h.Closing = true }

// FinishClosing notes that a killed run has cancelled all its steps.
func (h *Header) FinishClosing() { h.Closing = false }

// Supersede notes that the schedule of a failed run has moved on.
func (h *Header) Supersede() { h.Superseded = true }

// Revive takes back the end of the run, for a retry.
func (h *Header) Revive() {
	h.State = Running
	h.Ended = 0
	h.RefusedAt = 0
	h.FaultedAt = 0
	h.AbandonedAt = 0
	h.Exhausted = false
	h.Withdrawn = false
	h.Superseded = false
	h.TimedOut = 0
	h.Course.UndoFrom = nil
	h.Course.Again = nil
}

// Queue has a revived run wait until its schedule has no other open run.
func (h *Header) Queue(tx *ringcore.Tx) { h.Queued = h.NextTime(tx) }

// Admit ends the wait that Queue has begun.
func (h *Header) Admit() { h.Queued = 0 }

// CountRetry counts a retry of any kind.
func (h *Header) CountRetry() { h.Retries++ }

const maxEarlierErrors = 5

// KeepError notes the error that a retry takes back.
func (h *Header) KeepError(e EarlierError) {
	all := append(h.EarlierErrors, e)
	h.EarlierErrors = all[max(len(all)-maxEarlierErrors, 0):]
}

// Repetition is the failed steps that a retry begins again.
type Repetition struct {
	Steps        []int
	Dormant      []int // those of Steps that begin only if the function waits for them
	Afresh, Bulk bool  // the retry's options, for the children among them
}

// Repeat has the next replay begin failed steps again.
func (h *Header) Repeat(r Repetition) {
	h.Course.UseFormat2()
	h.Course.LateChildren = nil
	h.Course.Again = without(r.Steps, r.Dormant)
	h.Course.Dormant = r.Dormant
	h.Course.AgainAfresh = r.Afresh
	h.Course.AgainBulk = r.Bulk
	h.Waiting = nil
}

// SkipUndo has replays pass over the call of an Undo function.
func (h *Header) SkipUndo(call UndoCall) {
	h.Course.UseFormat2() // release 4 would give the next function's steps to this one
	h.Course.SkippedUndos = append(h.Course.SkippedUndos, call)
	h.Course.Again = nil
	h.Waiting = nil
}

// Restart empties the journal at the function's wish. See Course.Carried.
func (st *Store) Restart(carried []string) {
	h := &st.header
	st.forgetReadRequests()
	st.emptyJournal("restart")
	h.Course.Carried = carried
	if h.CanceledAt != nil { // a cancel that no wait has returned yet is for the next call
		h.Canceled = 0
		h.CanceledAt = nil
	}
}

// StartAfresh empties the journal for a retry, which also overrides all cancels. See Course.FailedChild.
func (st *Store) StartAfresh(failedChild string) {
	h := &st.header
	carried := h.Course.Carried
	st.emptyJournal("afresh")
	h.Course.Carried = carried
	h.Course.NoteFailedChild(failedChild)
	h.clearCancel()
	h.Cancels = 0
}
