package workflow

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// The kinds of warnings about something that has happened to a run which goes on.
const (
	doubtfulRun = "run_doubtful"
	straySignal = "stray_signal"
	fieldUnread = "field_unread"

	// Package typed has these too.
	doubtfulType = "doubtful_type"
)

// timerSlack is how late the timer may be that repeats a warning.
const timerSlack = 15 * time.Second

// warn shows a warning until it is due again.
func (t *turn) warn(kind string, again time.Duration, text string) {
	text = fmt.Sprintf("a run of %s %s", t.header.Workflow, text)
	t.tx.Warn(ringcore.Warning{Kind: kind, Subject: t.header.Workflow, Text: text, Lasts: again + timerSlack})
}

// notice warns of an event. subject tells it from others of its kind in the same workflow.
func (t *turn) notice(kind, subject, format string, args ...any) {
	name := t.header.Workflow
	t.tx.Warn(ringcore.Warning{Kind: kind, Subject: name + " " + subject, Text: "a run of " + name + " " + fmt.Sprintf(format, args...)})
}

// warnOfUnreadFailures is for a function that has ended. If it has failed, a step forward counts only if that has run out
// of tries, and the run raises no alert.
func (w *Run) warnOfUnreadFailures() {
	for _, s := range w.steps {
		if s.progress != failed || s.readBy == w {
			continue
		}
		if s.index >= w.undoFrom || w.exhausted == nil && w.unexpected(s) {
			w.warnOfDropped(s.problem(w.tx))
		}
	}
}

// warnOfFailedCleanUp is for a function that has ended. It looks at the steps that undo, or follow a cancel.
func (w *Run) warnOfFailedCleanUp() {
	for _, g := range w.sightings.all {
		followsCancel := w.cancelsSeen > 0 && !w.header.precedesCancel(g.step) && w.exhausted == nil
		if g.read && (w.header.Course.undoes(g.step) || followsCancel) && w.unexpected(g.step) {
			w.notice(doubtfulRun, "failed clean-up", "has ignored that %v ran out of tries during its clean-up: check whether that work is still needed", g.step)
		}
	}
}

// warnOfUnnoticedFailures follows a call of the function that has stopped at a wait.
func (w *Run) warnOfUnnoticedFailures() {
	for _, s := range w.steps {
		if s.progress == failed && s.sightedBy != w {
			w.warnIfUnnoticed(s)
		}
	}
}

// warnIfUnnoticed is for a step whose outcome the function has not read. A wait for a timer, a signal or a child may last
// for days, and may depend on that step's work.
func (t *turn) warnIfUnnoticed(s *step) {
	mayLast := func(i int) bool {
		awaited := t.loadStep(i)
		return awaited != nil && (awaited.kind == timerStep || awaited.kind == signalStep || awaited.kind == childStep && s.kind != childStep)
	}
	if s.progress == failed && t.header.State == Running && t.unexpected(s) && slices.ContainsFunc(t.header.Waiting, mayLast) {
		t.notice(doubtfulRun, "unnoticed", "waits for something else, and has not noticed that %v has run out of tries. "+
			"No retry reaches that step until the run fails: if it is urgent, do its work by hand", s)
	}
}

// warnOfUnreadSignals is for a run that has ended.
func (t *turn) warnOfUnreadSignals() {
	if t.header.Exhausted { // a retry reads them
		return
	}
	var advice string
	if t.header.CanceledByParent && t.header.State != Completed {
		advice = ". If a retry of its parent resumes the run, it reads the signal: do not send it again"
	}
	for name := range t.unreadCounts() {
		t.notice(straySignal, name, "has ended without reading a signal %q, whose sender was told that it is stored%s", name, advice)
	}
}

// warnOfFailedDueRun is for a run that has failed. If a schedule has started it, no caller waits for its error.
// A run that has run out of tries has an alert of its own.
func (t *turn) warnOfFailedDueRun(failure error) {
	key := string(t.tx.Key())
	name, due := parseRunKey(key)
	if t.header.Exhausted || due.IsZero() {
		return
	}
	if !t.service.belongsToSchedule(key) && t.loadOrigin().Seed != t.service.seedOfDueRun(t.tx) { // a release may have removed it
		return
	}
	text := fmt.Sprintf("the run %s of the schedule %s has failed: %.300s. "+
		"If its work is needed, see ringcore workflow show %s %s", key, name, typed.ProblemOf(failure).Error(), t.service.name, key)
	t.tx.Warn(ringcore.Warning{Kind: scheduleFailed, Subject: name + " run", Text: text, Lasts: 24 * time.Hour})
}

// warnOfExhaustedItems is for a function that has ended. Each returns no error for those, so it may not have seen them.
// If the run itself has run out of tries, only the steps that undo count.
func (w *Run) warnOfExhaustedItems() {
	steps := w.steps
	if w.exhausted != nil {
		steps = steps[w.undoFrom:]
	}
	for _, s := range steps {
		if s.kind == eachStep && w.unexpected(s) {
			w.notice(doubtfulRun, "items", "has gone on after items of %v ran out of tries, so they cannot be retried: check that it has dealt with them", s)
		}
	}
}

// warnOfRefusedUndo is for a run that starts afresh. It refuses nothing, since there may have been nothing to compensate.
func (w *Run) warnOfRefusedUndo() {
	for _, s := range w.steps {
		if w.header.Course.undoes(s) && w.wasRefused(s) {
			w.notice(doubtfulRun, "refused undo", "has started afresh, although %v was refused in an Undo function: check that nothing has happened twice", s)
		}
	}
}

// warnOfUndoWithoutWork is for a run that starts afresh. It refuses nothing, since an Undo may only void a failed step.
func (w *Run) warnOfUndoWithoutWork() {
	worked := func(s *step) bool { return !w.header.Course.undoes(s) && s.progress == succeeded && w.mayHaveEffect(s) }
	if !slices.ContainsFunc(w.steps, worked) {
		w.notice(doubtfulRun, "undo without work", "has started afresh after it was undone, although none of its steps had succeeded. "+
			"If its Undo functions reverse work from before the run, such as a payment, do that work again")
	}
}

// warnOfDropped warns of a step's failure that no code will see. problem may be nil.
func (t *turn) warnOfDropped(problem *typed.Problem) {
	if problem != nil && !errors.Is(problem, ErrCanceled) {
		t.notice(doubtfulRun, "failure", "has not waited for a step that failed with %s: %.300s. Wait for each step whose failure matters", problem.Code, problem.Detail)
	}
}

// warnOfLateGoroutine tells of a goroutine that has used a Run after its turn, when there was no Tx to hold the run with.
func (t *turn) warnOfLateGoroutine() {
	if t.service.lateGoroutine.Load() == nil {
		return
	}
	if name := t.service.lateGoroutine.Swap(nil); name != nil {
		t.tx.Warn(ringcore.Warning{Kind: doubtfulRun, Subject: *name + " goroutine", Text: fmt.Sprintf("some run of %s has lost a step, since %v", *name, errOtherGoroutine)})
	}
}
