package workflow

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/recovery"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// review looks at a replay that has stopped, and tells the cluster's status what an operator should know.
type review struct {
	record.Run
	turn   *turn
	replay *replay.Replay
}

func (t *turn) review(r *replay.Replay) review { return review{Run: t.Run, turn: t, replay: r} }

// heldMarkLasts returns how long the mark of a held run counts. The run renews it, but not while its service is paused.
// So it expires only if release 4 can end the run, which would leave the mark behind.
func (v review) heldMarkLasts() time.Duration {
	const day = 24 * time.Hour
	if slices.ContainsFunc(v.replay.Steps, func(s *record.Step) bool { return s.Format() >= record.Format2 }) {
		return 10 * 365 * day
	}
	return day
}

// reportHeld marks a held run for the operator, and warns of it. The run will be tried again after pause.
func (v review) reportHeld(pause time.Duration) {
	method := v.replay.Diagnosis().ExhaustedInUndo()
	v.Tx.MarkRun(v.Header.Workflow, string(record.Held), method, v.Tx.Now().Add(v.heldMarkLasts()))
	if method != "" && v.replay.Checking == nil { // the mark says all, but CrashAtEachStep looks for the warning
		return
	}
	advice := "It goes on under a release that fits it"
	if v.replay.InUndo.Number > 0 {
		advice += ", or by ringcore workflow retry or skip-undo"
	}
	v.Store.Warn("run_held", pause, "is held: "+v.Header.Held.Reason+". "+advice)
}

// noteExhausted precedes the end of a run as failed.
func (v review) noteExhausted() {
	if v.replay.Exhausted != nil {
		v.Header.MarkExhausted()
		v.Tx.MarkRun(v.Header.Workflow, string(record.Failed), v.replay.Exhausted.MethodName(), v.Tx.Now().Add(v.turn.keep()))
	}
}

// warnOfUnreadFailures warns of failed steps whose error the ended function has never read. If the function has failed, a
// step outside its Undo functions counts only if it has run out of tries, and the run raises no alert.
func (v review) warnOfUnreadFailures() {
	for _, s := range v.replay.Steps {
		if s.Progress != record.StepFailed || s.Seen.Read {
			continue
		}
		if s.Index >= v.replay.UndoFrom || v.replay.Exhausted == nil && v.isExhausted(s) {
			v.warnOfUnread(s)
		}
	}
}

func (v review) warnOfUnread(s *record.Step) {
	problem := s.Problem(v.Tx)
	if s.Kind != record.BranchStep && s.In == nil {
		v.turn.warnOfDropped(problem)
	} else if !errors.Is(problem, ErrCanceled) {
		v.Store.Notice(record.DoubtfulRun, "failure", "has not waited for %v, which failed with %s: %.300s. Wait for each step whose failure matters",
			s, problem.Code, problem.Detail)
	}
}

// isExhausted reports whether a step has run out of tries, or is a branch that has failed for that reason.
func (v review) isExhausted(s *record.Step) bool {
	return v.Store.Unexpected(s) || v.replay.Diagnosis().ExhaustedBranch(s) != nil
}

// warnOfFailedCleanUp warns if the ended function has ignored that a step ran out of tries, in an Undo function or after a
// cancel.
func (v review) warnOfFailedCleanUp() {
	for _, g := range v.replay.Sightings.All {
		followsCancel := v.replay.FollowsCancel(g.Step) && v.replay.Exhausted == nil
		if g.Read && (v.Header.Course.Undoes(g.Step) || followsCancel) && v.Store.Unexpected(g.Step) {
			v.Store.Notice(record.DoubtfulRun, "failed clean-up", "has ignored that %v ran out of tries during its clean-up: check whether that work is still needed", g.Step)
		}
	}
}

// warnOfUnnoticedFailures follows a call of the function that has stopped at a wait.
func (v review) warnOfUnnoticedFailures() {
	for _, s := range v.replay.Steps {
		switch {
		case s.Progress != record.StepFailed, s.Seen.Sighted:
		case s.Kind != record.BranchStep:
			v.turn.warnIfUnnoticed(s)
		case !s.Seen.Read:
			if exhausted := v.replay.Diagnosis().ExhaustedBranch(s); exhausted != nil {
				v.turn.warnIfUnnoticed(exhausted)
			}
		}
	}
}

// warnOfExhaustedItems warns if the function has ended after items of a batch ran out of tries. Each returns no error for
// those, so the function may not have seen them. If the run itself has run out of tries, only the steps that undo count.
func (v review) warnOfExhaustedItems(failure error) {
	steps := v.replay.Steps
	if v.replay.Exhausted != nil {
		steps = steps[v.replay.UndoFrom:]
	}
	for _, s := range steps {
		switch {
		case s.Kind != record.EachStep, !v.Store.Unexpected(s):
		case s.LoadBatch(v.Tx).Pass.Rejected: // Each has returned that error
		case failure == nil && s == recovery.Of(v.replay).UnfinishedBatch():
			v.Store.Notice(record.DoubtfulRun, "last items", "has completed although items of %v ran out of tries. While it is kept, a retry by its key repeats those items. %s", s, v.remedyFor(s))
		default:
			v.Store.Notice(record.DoubtfulRun, "items", "has gone on after items of %v ran out of tries, so they cannot be retried: check that it has dealt with them. %s", s, v.remedyFor(s))
		}
	}
}

// remedyFor returns the advice for a batch whose items have run out of tries.
func (v review) remedyFor(batch *record.Step) string {
	policy, _ := v.turn.service.code.Methods.TaskPolicy(wire.AppendString(nil, batch.Name)) // a missing task gets the usual advice
	if policy.AtMostOnce {
		return "The task has AtMostOnce, so each item gets one try, and one that has failed may have done its work: ask the other system before you repeat it"
	}
	if within := batch.LoadBatch(v.Tx).Options.Within; within > 0 {
		return fmt.Sprintf("An item also fails when its Within of %v ends, whatever its Retry says", within)
	}
	return "A task with Retry: typed.Retry{For: typed.Forever} waits out an outage instead"
}

// warnOfDormantSteps warns if the ended function has a step that its retry did not repeat. The function may have relied on
// that step without waiting for it.
func (v review) warnOfDormantSteps() {
	if i := slices.IndexFunc(v.replay.Steps, v.replay.IsDormant); i >= 0 {
		v.Store.Notice(record.DoubtfulRun, "dormant", "has not repeated %v in its retry, since it had stopped waiting for that step: check whether its work is still needed", v.replay.Steps[i])
	}
}

// warnOfMissedChild warns if the ended function could not ask a child again, because the child's key has changed.
func (v review) warnOfMissedChild() {
	if doubt := recovery.Of(v.replay).DoubtOfMissedChild(); doubt != "" && v.replay.Exhausted == nil {
		v.Store.Notice(record.DoubtfulRun, "missed child", "%s: check that its work was not done twice or in vain, and free it", doubt)
	}
}

// stopWorkIfCanceled cancels the batches of a held run that was cancelled, since its function cannot act on that cancel.
// If the cancel lasts, the function will never need its tasks and children either.
func (v review) stopWorkIfCanceled() {
	canceler := replay.Canceler{Run: v.Run}
	switch h := v.Header; {
	case h.Course.UndoFrom != nil:
		return
	case h.HasLastingCancel(), h.CancelWillLast(v.Tx):
		canceler.CancelAll(v.replay.Steps, record.TaskStep, record.EachStep, record.ChildStep)
	case h.CancelPending():
		canceler.CancelAll(v.replay.Steps, record.EachStep)
	default:
		return
	}
	v.turn.pump().CancelTriesNow(v.replay.Steps)
}
