package workflow

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Retry resumes a failed or held (suspended) run at the step that failed, even inside an Undo function. That step
// begins again, with a fresh set of tries and the same run.ID. So do parallel steps that failed, or that the
// failure cancelled. No successful step is repeated. If the step is a child workflow, the child is retried.
//
// Retry does nothing to a run that is running, undoing or completed, so it may be repeated after any error. It fails with
// ringcore.ErrConflict, and says why, if the run cannot go on: for example, because it has been undone.
func (f Workflow[A, R]) Retry(ctx context.Context, on typed.Caller, key string) error {
	_, err := retryCommand(f.Service).Do(ctx, on, key, retryOptions{Workflow: f.Name})
	return err
}

// RetryAfresh is like Retry, but if a finished run or child cannot be resumed, it starts again from the beginning
// with its stored arguments. It then takes all steps again, with new values of run.ID, and its signals must be sent
// again. It also overrides a Cancel.
func (f Workflow[A, R]) RetryAfresh(ctx context.Context, on typed.Caller, key string) error {
	_, err := retryCommand(f.Service).Do(ctx, on, key, retryOptions{Workflow: f.Name, Afresh: true})
	return err
}

// retryOptions are the arguments of a retry.
type retryOptions struct {
	Workflow string `json:"workflow,omitempty"` // the run must be one of this
	Afresh   bool   `json:"afresh,omitzero"`
	// Bulk says that nobody has looked at this run. If it has ended, it is skipped unless it has run out of tries,
	// and starts afresh only if it has been undone.
	Bulk     bool `json:"bulk,omitzero"`
	Children bool `json:"children,omitzero"` // Bulk does not skip a child

	byParent   bool `json:"-"` // Bulk skips nothing, since a step waits for the run
	uncanceled bool `json:"-"` // the run has ended by its parent's cancel, which is taken back
}

// forced reports whether somebody has asked for this very run to start afresh.
func (o retryOptions) forced() bool { return o.Afresh && !o.Bulk }

// retryReply says what a retry has done, or would do.
type retryReply struct {
	Action string `json:"action"`           // one of the next three
	Reason string `json:"reason,omitempty"` // why the run was not resumed
}

const (
	resumed       = "resumed"
	startedAfresh = "afresh"
	skipped       = "skipped"
	refused       = "refused" // the caller gets an error
)

// retryPlan is how a run goes on.
type retryPlan struct {
	retryReply
	steps   []int     // those that begin again
	dormant []int     // those of them that do so only at a wait
	cause   *sighting // see repeatable
	doubt   string    // see doubtOfChildren
}

func planTo(action, reason string) retryPlan {
	return retryPlan{retryReply: retryReply{Action: action, Reason: reason}}
}

func retryCommand(service string) typed.Command[retryOptions, retryReply] {
	return typed.Command[retryOptions, retryReply]{Service: service, Name: "workflow.retry"}
}

func (s *service) onRetry(tx *ringcore.Tx, options retryOptions) (retryReply, error) {
	t, plan, err := s.prepareRetry(tx, options)
	if err != nil || plan.Action == skipped {
		return plan.retryReply, err
	}
	if plan.Action == resumed {
		tx.UseReserve() // also for the messages to former parents
	}
	if t.header.State.ended() && t.header.Child {
		t.header.Child = false // a parent that starts afresh takes its outcome, and does not repeat it
		t.header.RetriedAlone = true
		t.warnFormerParents()
	}
	if err := t.retry(plan, options); err != nil {
		return retryReply{}, err
	}
	if plan.Action == resumed && len(plan.steps) == 0 && t.header.State == Held {
		return retryReply{}, t.conflict("cannot go on: " + needsRelease(t.header.Held.Reason))
	}
	return plan.retryReply, nil
}

// onRetryPlan is onRetry as a query.
func (s *service) onRetryPlan(tx *ringcore.Tx, options retryOptions) (retryReply, error) {
	_, plan, err := s.prepareRetry(tx, options)
	return plan.retryReply, err
}

func (s *service) prepareRetry(tx *ringcore.Tx, options retryOptions) (*turn, retryPlan, error) {
	t, err := s.openToRepair(tx, options.Workflow)
	if err != nil {
		return nil, retryPlan{}, err
	}
	plan := t.planRetry(options)
	if plan.Action == refused {
		return nil, retryPlan{}, t.conflict("cannot go on: " + plan.Reason)
	}
	return t, plan, tx.Err()
}

// runFilter is the arguments of a command that needs only to find its run.
type runFilter struct {
	Workflow string `json:"workflow,omitempty"` // as in openRunOf
}

// openRunOf is open, but ignores a run of another workflow. An empty workflow stands for any.
func (s *service) openRunOf(tx *ringcore.Tx, workflow string) *turn {
	t := s.open(tx)
	if t != nil && workflow != "" && workflow != t.header.Workflow {
		return nil
	}
	return t
}

// openToRepair is openRunOf for a command whose effect release 4 would misread.
func (s *service) openToRepair(tx *ringcore.Tx, workflow string) (*turn, error) {
	if tx.Capability(journalCapability) == 0 {
		return nil, ringcore.Errorf(ringcore.CodeNotSupported,
			"this needs the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", journalCapability)
	}
	t := s.openRunOf(tx, workflow)
	if t == nil {
		return nil, noRun(tx)
	}
	return t, nil
}

// conflict is the error of a command that does not fit the state of the run.
func (t *turn) conflict(text string) error {
	return typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "the run %q %s", t.tx.Key(), text))
}

func needsRelease(reason string) string { return reason + ". Deploy a release that fits it" }

// planRetry changes nothing.
func (t *turn) planRetry(options retryOptions) retryPlan {
	switch t.header.State {
	case Running, Undoing, Completed:
		return planTo(skipped, "it is "+string(t.header.State))
	case Held:
		return t.load().dryRun().planHeld(options)
	default:
		return t.load().dryRun().planEnded(options)
	}
}

func (w *Run) planHeld(options retryOptions) retryPlan {
	_, _ = w.execute() // only where it stops matters
	if w.stopped != misfits {
		return planTo(resumed, "")
	}
	refusalsStand := w.undo.Number == 0 || w.exhaustedInUndo() != ""
	steps, cause := w.repeatable(w.undo.From, refusalsStand)
	fitsJournal := w.taken == len(w.steps) && (w.undoing || w.header.Course.UndoFrom == nil)
	if cause == nil && fitsJournal && w.undo.Number > 0 {
		return planTo(refused, needsRelease(w.reason)+", or do that Undo function's work by hand and run ringcore workflow skip-undo")
	}
	if cause == nil || !fitsJournal || w.header.missedCancel() && !w.undoing {
		return planTo(refused, needsRelease(w.reason))
	}
	if options.Bulk && slices.ContainsFunc(steps, func(i int) bool { return w.wasRefused(w.steps[i]) }) {
		return planTo(refused, w.reason+". That is a business refusal: retry the run by its key to ask again, or run ringcore workflow skip-undo")
	}
	return w.planResume(steps, cause, options)
}

// replayEnded calls the function of a run that has ended, without its Undo functions. undoFrom is that of its course.
func (w *Run) replayEnded() (undoFrom *int, failure error) {
	undoFrom = w.header.Course.UndoFrom
	w.header.Course.UndoFrom = nil // a later release need not fail there
	w.isolate(func() { _, failure = w.call() })
	return undoFrom, failure
}

func (w *Run) planEnded(options retryOptions) retryPlan {
	h := &w.header
	undoFrom, failure := w.replayEnded()
	if why := w.whySkipped(options); why != "" {
		return planTo(skipped, why)
	}
	steps, cause := w.repeatable(0, w.refusalsStand(options))
	why := w.whyNotResumable(undoFrom, failure, cause != nil || options.uncanceled)
	risk := w.riskOfAfresh(undoFrom, failure)
	switch {
	case (h.Withdrawn || h.missedCancel()) && h.State == Failed && !options.forced():
		return planTo(refused, "it was cancelled or killed after its failure. Free it, or retry it afresh by its key to override that")
	case w.service.workflows[h.Workflow] == nil:
		return planTo(refused, needsRelease(w.reason))
	case why == "":
		return w.planResume(steps, cause, options)
	case options.Bulk && risk != "" && why == w.reason:
		return planTo(refused, needsRelease(why)+". "+risk+": check the run before you retry it afresh by its key")
	case options.Bulk && risk != "":
		return planTo(refused, why+". "+risk+": check the run, and then free it or retry it afresh by its key")
	case !options.Afresh && why == w.reason:
		return planTo(refused, needsRelease(why)+", or retry it afresh to take all its steps again")
	case !options.Afresh && risk != "":
		return planTo(refused, why+". "+risk+". Retry it afresh to take all its steps again in spite of that")
	case !options.Afresh:
		return planTo(refused, why+". Retry it afresh to take all its steps again")
	case h.Closing || w.hasOpenSteps():
		return planTo(refused, "some of its steps are still open. Wait until they have ended")
	}
	return planTo(startedAfresh, why)
}

// refusalsStand follows the replay of a run that has ended. A refused step is repeated only if nothing else has made the
// run fail, and somebody has chosen the run by its key.
func (w *Run) refusalsStand(options retryOptions) bool {
	exhausted := w.exhausted != nil || w.header.Exhausted // a later release may not fail in the replay
	canceled := options.uncanceled || w.header.CanceledByParent
	return exhausted || canceled || options.Bulk
}

// missedCancel reports whether somebody has cancelled the run, and no wait has seen that, since its step had already failed.
func (h *header) missedCancel() bool { return h.cancelPending() && !h.CanceledByParent }

// hasOpenSteps is for a run that has ended. It leaves out the steps of release 4, which drops their late outcomes.
func (w *Run) hasOpenSteps() bool {
	return slices.ContainsFunc(w.steps, func(s *step) bool { return !s.done() && s.format() >= format2 })
}

// whySkipped returns why a retry of many runs leaves this one as it has ended; "" if it does not.
func (w *Run) whySkipped(options retryOptions) string {
	switch h := &w.header; {
	case !options.Bulk, options.byParent:
		return ""
	case h.State != Failed:
		return "it is " + string(h.State)
	case !h.Exhausted && w.exhausted == nil:
		return "no step of it has run out of tries"
	case h.isChild() && !options.Children:
		return "it is a child: retry its parent. If that cannot go on, check whether the child's work is still wanted"
	case len(h.Course.SkippedUndos) > 0:
		return "one of its Undo functions was skipped"
	}
	return ""
}

// stepsForward returns how many steps the run had taken when it failed. Release 4 does not record that, so only the same
// failure in a replay tells.
func (w *Run) stepsForward(undoFrom *int, failure error) (n int, known bool) {
	if undoFrom != nil && *undoFrom != unknownStep {
		return *undoFrom, true
	}
	return w.taken, failure != nil
}

// whyNotResumable follows the replay of a run that has ended. It returns "" if the run can go on. mayEndOtherwise says
// that the retry takes back a failure or a cancel which the function has seen.
func (w *Run) whyNotResumable(undoFrom *int, failure error, mayEndOtherwise bool) string {
	forward, known := w.stepsForward(undoFrom, failure)
	switch {
	case w.header.State == Canceled && w.header.CanceledByParent && w.stepAfterCancel() != nil:
		return fmt.Sprintf("it was canceled by its parent, and has then taken %v", w.stepAfterCancel())
	case w.header.State != Failed:
		return "it was " + string(w.header.State)
	case !known:
		return "an older version of Ringcore has stored it, and its function no longer fails there"
	case forward < len(w.steps), len(w.header.Course.SkippedUndos) > 0:
		return "it has been undone"
	case w.stopped == misfits:
		return w.reason
	case w.taken < len(w.steps):
		return fmt.Sprintf("the journal has %v, and the code ends before that", w.steps[w.taken])
	case mayEndOtherwise, failure == nil, isRestart(failure):
		return ""
	case w.exhausted != nil:
		return fmt.Sprintf("its function has taken further steps after the failure of %v", w.exhausted)
	}
	return "its function has returned an error of its own, and would do so again"
}

func (w *Run) planResume(steps []int, cause *sighting, options retryOptions) retryPlan {
	doubt := w.doubtOfChildren(cause)
	if missed := w.doubtOfMissedChild(); missed != "" && !w.undoing {
		doubt = "it " + missed
	}
	if doubt != "" && options.Bulk {
		return planTo(refused, doubt+". Check that child, and retry this run by its key to go on")
	}
	var dormant []int
	for _, i := range steps {
		s := w.steps[i]
		switch {
		case w.leftBehind(s, cause):
			dormant = append(dormant, i)
		case s.kind.actsOutside() && w.header.precedesCancel(s) && !w.header.CanceledByParent && !options.forced():
			return planTo(refused, fmt.Sprintf("it was cancelled after it had begun %v. Free it, or retry it afresh by its key to repeat that step", s))
		}
		if s.kind == taskStep && s.format() == format1 && !options.Afresh {
			return planTo(refused, fmt.Sprintf("it began under an older version of Ringcore, which has not kept the run.ID of %v. "+
				"Retry it afresh to go on at that step with a new ID", s))
		}
	}
	return retryPlan{retryReply: retryReply{Action: resumed}, steps: steps, dormant: dormant, cause: cause, doubt: doubt}
}

// retry carries out a plan. The options are passed on to children.
func (t *turn) retry(plan retryPlan, options retryOptions) error {
	if t.header.State == Failed && t.header.missedCancel() { // the operator overrides it
		t.header.Canceled = 0
		t.header.Cancels--
	}
	if plan.Action == resumed {
		t.tx.UseReserve()
	}
	if options.Bulk && plan.Action == startedAfresh {
		w := t.load()
		w.warnOfRefusedUndo()
		w.warnOfUndoWithoutWork()
	}
	h := &t.header
	if h.State.ended() {
		t.revive()
	}
	h.Retries++
	if plan.Action == startedAfresh {
		return t.startAfresh(options)
	}
	if !options.forced() {
		t.endOverride()
	}
	if plan.doubt != "" {
		t.notice(doubtfulRun, "child", "was retried, but %s: check whether that child has done its work", plan.doubt)
	}
	if len(plan.steps) > 0 {
		h.Course.LateChildren = nil
		h.Course.Format = format2
		h.Course.Again = without(plan.steps, plan.dormant)
		h.Course.Dormant = plan.dormant
		h.Course.AgainAfresh = options.Afresh
		h.Course.AgainBulk = options.Bulk
		h.Waiting = nil
	}
	if plan.cause != nil {
		h.Course.Logged = min(h.Course.Logged, plan.cause.position)
	}
	return t.advance()
}

// revive takes back the end of a run.
func (t *turn) revive() {
	t.setEnding(ending{})
	t.tx.UnmarkRun()
	t.tx.Cancel(forgetCommand(t.service.name).Name)
	if d := t.service.workflows[t.header.Workflow]; d != nil && d.overdue > 0 {
		t.setOverdueTimer(d.overdue)
	}
	t.header.State = Running
	t.header.Ended = 0
	t.header.Exhausted = false
	t.header.Withdrawn = false
	t.header.Course.UndoFrom = nil
	t.header.Course.Again = nil
}

// retake begins s in the place of a step that has failed. Only a replay knows its arguments.
func (w *Run) retake(s *step, args arguments, begin func(*step) error) *step {
	if w.mode != live || w.full() {
		w.interrupt(yields)
	}
	w.begin(s, args, begin)
	if old := w.steps[s.index]; s.kind.actsOutside() && old.digest != 0 && !args.canBeThoseOf(old) {
		w.notice(doubtfulRun, "arguments", "has retried %v with other arguments than it had at first. A task keeps its run.ID, "+
			"and a child its first arguments: check that this release means the same step", s)
	}
	w.steps[s.index] = s
	w.header.Course.Again = w.header.Course.Again[1:]
	return s
}
