package workflow

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// warnIfUnnoticed warns if a step has run out of tries while the function waits for something else. A wait for a timer, a
// signal or a child may last for days, and may depend on that step's work.
func (t *turn) warnIfUnnoticed(s *record.Step) {
	mayLast := func(i int) bool {
		awaited := t.Store.LoadStep(i)
		return awaited != nil && (awaited.Kind == record.TimerStep || awaited.Kind == record.SignalStep || awaited.Kind == record.ChildStep && s.Kind != record.ChildStep)
	}
	if s.Progress == record.StepFailed && t.Header.State == record.Running && t.Store.Unexpected(s) && slices.ContainsFunc(t.Header.Waiting, mayLast) {
		t.Store.LinkBranches(s)
		t.Store.Notice(record.DoubtfulRun, "unnoticed", "waits for something else, and has not noticed that %v has run out of tries. "+
			"No retry reaches that step until the run fails: if it is urgent, do its work by hand", s)
	}
}

// warnOfUnreadSignals warns of the signals that an ended run has not read.
func (t *turn) warnOfUnreadSignals() {
	if !t.Store.MayHave(record.StoredSignals) {
		return
	}
	var advice string
	if t.Header.CanceledByParent && t.Header.State != record.Completed {
		advice = ". If a retry of its parent resumes the run, it reads the signal: do not send it again"
	}
	for _, name := range t.Header.OwnSignalNames(t.Tx, t.successor != nil) {
		t.Store.Notice(record.StraySignal, name, "has ended without reading a signal %q, whose sender was told that it is stored%s", name, advice)
	}
}

// warnOfDropped warns of a step's failure that no code will see. problem may be nil.
func (t *turn) warnOfDropped(problem *typed.Problem) {
	if problem != nil && !errors.Is(problem, ErrCanceled) {
		t.Store.Notice(record.DoubtfulRun, "failure", "has not waited for a step that failed with %s: %.300s. Wait for each step whose failure matters", problem.Code, problem.Detail)
	}
}

// warnOfLostResult warns if the second outcome of a step is the result of a child that the run has taken for cancelled. That
// happens if the cancel overtakes the result, and the child is gone by then: see cancelNextChild.
func (t *turn) warnOfLostResult(s *record.Step, second *typed.Problem) {
	if second != nil || s.Kind != record.ChildStep {
		return
	}
	if first := s.Problem(t.Tx); first != nil && errors.Is(first, ErrCanceled) {
		t.Store.Notice(record.DoubtfulRun, "lost result", "has taken its child %.200q for cancelled, although that child had completed. "+
			"The result was delayed, and has been dropped: check whether the child's work must be undone", s.Key)
	}
}

// warnOfLateGoroutine tells of a goroutine that has used a Run after its turn, when there was no Tx to hold the run with.
func (t *turn) warnOfLateGoroutine() {
	if t.service.code.LateGoroutine.Load() == nil {
		return
	}
	if name := t.service.code.LateGoroutine.Swap(nil); name != nil {
		t.Tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: *name + " goroutine", Text: fmt.Sprintf("some run of %s has lost a step, since %v", *name, replay.ErrOtherGoroutine)})
	}
}

// warnIfOvertaken warns if the run has gone on while a step's outcome could not be delivered. The journal does not say which
// steps are in a race, so any timer or First counts that has ended while the step was open. So does a Restart, which leaves
// no journal.
func (t *turn) warnIfOvertaken(run string, index int) {
	if run == t.Header.ID && !t.overtaken(index) {
		return
	}
	t.Store.Notice(record.DoubtfulRun, "overtaken", "has gone on without step %d, whose outcome could not be delivered for a while, "+
		"as during a rollback: check whether it has wrongly timed out", index+1)
}

func (t *turn) overtaken(index int) bool {
	late := t.Store.LoadStep(index)
	if late == nil || late.Done() || !late.Kind.ActsOutside() {
		return false
	}
	return slices.ContainsFunc(t.Store.LoadSteps(), func(s *record.Step) bool {
		return (s.Kind == record.TimerStep || s.Kind == record.FirstStep) && s.Progress == record.StepSucceeded && s.Ended > late.Began
	})
}
