package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file tells operators where a run was when it timed out.

// timeoutWarningLasts gives an operator who gets the alert the time to read the warning.
const timeoutWarningLasts = time.Hour

// warnOfTimeout follows the request of a timeout.
func (t *turn) warnOfTimeout() {
	text := fmt.Sprintf("a run of %s has %s", t.Header.Workflow, describeTimeout(t.Run, t.Tx.Key()))
	t.Tx.Warn(ringcore.Warning{Kind: "run_overdue", Subject: t.Header.Workflow + " timeout", Text: text, Lasts: timeoutWarningLasts})
}

// describeTimeout returns Status.Reason for a run under key that has timed out; "" for any other.
func describeTimeout(run record.Run, key []byte) string {
	if run.Header.TimedOut == 0 {
		return ""
	}
	steps := stepsAtDeadline(run)
	for _, s := range steps {
		if text := lastErrorOf(run, key, s); text != "" {
			return fmt.Sprintf("timed out at %v, whose last error was: %.300s", s, text)
		}
	}
	if len(steps) == 0 { // it had yet to take a step, or has restarted since
		return "timed out"
	}
	untimed := slices.IndexFunc(steps, func(s *record.Step) bool { return s.Kind != record.TimerStep })
	return fmt.Sprintf("timed out at %v", steps[max(untimed, 0)])
}

// stepsAtDeadline returns the step for which the function waited at its deadline. If that was a First, whose rivals the
// journal does not record, or no wait has got the timeout, it returns all steps that were open then.
func stepsAtDeadline(run record.Run) []*record.Step {
	h := run.Header
	open := slices.DeleteFunc(run.Store.LoadSteps(), func(s *record.Step) bool {
		return s.Kind == record.FirstStep || s.Kind == record.BranchStep || s.Began > h.TimedOut || s.Done() && s.Ended < h.TimedOut
	})
	awaited := h.WaitingAtDeadline()
	if i := slices.IndexFunc(open, func(s *record.Step) bool { return s.Index == awaited }); i >= 0 {
		return open[i : i+1]
	}
	return open
}

// lastErrorOf returns that of the latest failed try of a task or a batch; "" if there is none.
func lastErrorOf(run record.Run, key []byte, s *record.Step) string {
	switch {
	case s.Kind == record.EachStep:
		return s.LoadBatchOf(run.Store).Pass.LastError
	case s.Kind != record.TaskStep, s.Done():
		return s.Tries.LastError
	}
	task, err := txstate.Of(run.Tx).Host.FailingTask(key, run.Header.Tag(s))
	run.Tx.Fail(err)
	if task == nil {
		return s.Tries.LastError
	}
	return cmp.Or(task.LastError, s.Tries.LastError)
}
