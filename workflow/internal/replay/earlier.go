package replay

import (
	"fmt"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file chooses which of a workflow's functions a replay calls: the current one, or one of workflow.Earlier.
//
// The choice is not stored, because the runs that need an earlier function began before anybody knew that they would.
// The journal (the recorded steps) alone decides. Each function gets a dry run, which writes nothing, beginning with
// the current one. The first that matches the journal is chosen. The choice is stable, since the step on which the
// current function has failed stays in the journal. Only an emptied journal or another deploy changes it.
//
// Only a mismatch moves the search on. If a function fails in another way, such as a panic, it is chosen, and the run
// is held (suspended). That function may well be the right one with a bug, and an older function would hide the bug by
// leaving out the newer steps.

// choice is the function that a replay and its dry runs call.
type choice struct {
	made    bool
	earlier int    // its number among the earlier functions, from 1; 0 for the current one
	others  string // if none fits, why the earlier ones do not
}

const mismatchAdvice = "If the steps have changed, use a workflow.Change; if a method was renamed, Formerly. " +
	"To finish such runs on their old function, pass that to the workflow's Earlier"

// Mismatch interrupts the function and holds the run, as Misfit does. Use it where the code differs from what the
// journal has recorded: it also tells chooseFunction to try the next function.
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

// chooseFunction decides which function r calls, before its first call. If none matches the journal, it chooses the
// current one, whose mismatch then holds the run.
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

// reopenRetriedSteps prepares a dry run during a Workflow.Retry: it marks the failed steps that the retry will repeat
// as open. Otherwise the dry run would stop at the first of them, where it would have to write, and would miss a
// mismatch in later steps. A local step cannot be open. The loop can end there, since a retried local step is the
// journal's last.
func (r *Replay) reopenRetriedSteps() {
	for _, i := range r.Header.Course.Again {
		if r.Steps[i].Kind == record.LocalStep {
			return
		}
		r.Steps[i].Progress = record.StepOpen
		r.Header.Course.NoteRetaken()
	}
}
