package replay

import (
	"fmt"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file chooses which of a workflow's functions a replay calls: the current one, or one of workflow.Earlier.
//
// Nothing is stored, because the runs that need an earlier function were written by releases that knew of no choice. The
// journal alone decides: each function gets a dry run, the current one first, and the first without a mismatch is chosen. A
// step that mismatches stays in the journal, so a run returns to the current function only with an empty journal or
// another release.
//
// Any other reason to hold a run, such as a panic, ends the search. It is a bug in a function that may well be the run's
// own, and an older function would hide it by leaving out the newer steps.

// choice is the function that a replay and its dry runs call.
type choice struct {
	made    bool
	earlier int    // its number among the earlier functions, from 1; 0 for the current one
	others  string // if none fits, why the earlier ones do not
}

const mismatchAdvice = "If the steps have changed, use a workflow.Change; if a method was renamed, Formerly. " +
	"To finish such runs on their old function, pass that to the workflow's Earlier"

// Mismatch is Misfit for code that differs from what the journal has recorded, so that another function may fit.
func (r *Replay) Mismatch(format string, args ...any) {
	why := fmt.Sprintf(format, args...)
	if panicking() { // the step is that of a deferred function, and says nothing about the code's usual way
		r.Misfit("%s", why)
	}
	r.mismatch = why + r.choice.others
	r.Misfit("%s. %s", r.mismatch, mismatchAdvice)
}

// Mismatches reports whether r has stopped by Mismatch.
func (r *Replay) Mismatches() bool { return r.mismatch != "" }

// Cause is Reason without the advice that all mismatches share.
func (r *Replay) Cause() string {
	if r.Mismatches() {
		return r.mismatch
	}
	return r.Reason
}

// Earlier returns the number of the earlier function that r has called, from 1; 0 for the current function.
func (r *Replay) Earlier() int { return r.choice.earlier }

// function returns the chosen function; nil if this release lacks the workflow.
func (r *Replay) function() Function {
	if n := r.choice.earlier; n > 0 {
		return r.Code.Earlier[r.Origin.Workflow][n-1]
	}
	return r.Code.Functions[r.Origin.Workflow]
}

// chooseFunction precedes a call from the top. If no function fits, it keeps the current one, which then holds the run.
func (r *Replay) chooseFunction() {
	if r.choice.made {
		return
	}
	r.choice.made = true
	earlier := r.Code.Earlier[r.Origin.Workflow]
	if len(earlier) == 0 || len(r.Steps) == 0 || r.mismatchOf(0) == "" {
		return
	}
	var others string
	for n := 1; n <= len(earlier); n++ {
		why := r.mismatchOf(n)
		if why == "" {
			r.choice.earlier = n
			return
		}
		others += fmt.Sprintf("; under Earlier function %d, %s", n, why)
	}
	r.choice.others = others
}

// mismatchOf makes a dry run of a function, numbered as in choice, and returns its mismatch; "" if it has none.
func (r *Replay) mismatchOf(earlier int) string {
	trial := r.DryRun()
	trial.choice = choice{made: true, earlier: earlier}
	trial.behind = r.behind
	trial.Checking = nil // a test must choose as production does
	trial.reopenRetriedSteps()
	_, _ = trial.Execute() // only where it stops matters
	return trial.mismatch
}

// reopenRetriedSteps shows a dry run the steps that a retry is about to begin again as if it had. Otherwise the dry run
// would end at the first of them, and miss a mismatch in the steps after it. A local step is never open, and no step
// follows one that is retried.
func (r *Replay) reopenRetriedSteps() {
	for _, i := range r.Header.Course.Again {
		if r.Steps[i].Kind == record.LocalStep {
			return
		}
		r.Steps[i].Progress = record.StepOpen
		r.Header.Course.NoteRetaken()
	}
}
