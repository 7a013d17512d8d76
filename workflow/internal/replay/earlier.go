package replay

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file chooses which of a workflow's functions a replay calls: the current one, or one of workflow.Earlier.
//
// The choice is not stored, because the runs that need an earlier function began before anybody knew that they would.
// The journal (the recorded steps) alone decides. Each function gets a dry run, which writes nothing, beginning with
// the current one. Of those that match the journal, the one is chosen that gives the recorded arguments to the most
// steps, counted from the first. Among equals it is the first. Names alone would not do: a release that adds a step
// before others of the same task matches an old journal, with each outcome in the wrong place.
//
// The chosen function adds steps with its own arguments, so no other overtakes it by those. But a function that waits
// for an open step before it has taken all recorded ones may match once that step has ended.
//
// Only a mismatch moves the search on. If a function fails in another way, such as a panic, it is chosen, and the run
// is held (suspended). That function may well be the right one with a bug, and an older function would hide the bug by
// leaving out the newer steps.

// choice is the function that a replay and its dry runs call.
type choice struct {
	made    bool
	earlier int    // its number among the earlier functions, from 1; 0 for the current one
	others  string // if none fits, why the earlier ones do not

	provisional bool // another function may match in a later turn

	// Only in the dry run that tries a function.
	compares bool
	agreed   int // the steps before the first whose arguments differ from the recorded ones; allSteps if none does
}

const allSteps = math.MaxInt

// maxReencoded is the size up to which arguments are encoded many times, in case a codec writes a map in any order.
const maxReencoded = 4 << 10

// compareForChoice notes the first recorded step to which a tried function gives other arguments.
func (r *Replay) compareForChoice(s *record.Step, args Arguments) {
	if !r.choice.compares || r.choice.agreed != allSteps || args == nil || s.Digest == 0 {
		return
	}
	encoded := args.encode()
	same := digestOf(s.Target, encoded) == s.Digest || len(encoded) <= maxReencoded && args.canBeThoseOf(s)
	if !same {
		r.choice.agreed = s.Index
	}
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
	if len(earlier) == 0 || len(r.Steps) == 0 {
		return
	}
	var others string
	var best *Replay
	for n := 0; n <= len(earlier); n++ {
		trial := r.try(n)
		switch {
		case trial.Mismatches():
			r.choice.provisional = r.choice.provisional || trial.hasTakenOpenStep()
			if n > 0 {
				others += fmt.Sprintf("; under Earlier function %d, %s", n, trial.mismatch)
			}
		case best == nil, trial.choice.agreed > best.choice.agreed && !trial.failsEarly():
			best = trial
		}
		if best != nil && best.choice.agreed == allSteps {
			break
		}
	}
	if best == nil {
		r.choice.others = others
		return
	}
	r.choice.earlier = best.choice.earlier
}

// try makes a dry run of a function, numbered as in choice.
func (r *Replay) try(earlier int) *Replay {
	trial := r.DryRun()
	trial.choice = choice{made: true, earlier: earlier, compares: true, agreed: allSteps}
	trial.behind = r.behind
	trial.Checking = nil // a test must choose as production does
	trial.reopenRetriedSteps()
	_, _ = trial.Execute() // only where it stops matters
	return trial
}

// hasTakenOpenStep reports whether a later call of the function may get further than this one.
func (r *Replay) hasTakenOpenStep() bool {
	return slices.ContainsFunc(r.Steps[:min(r.Taken, len(r.Steps))], func(s *record.Step) bool { return !s.Done() })
}

// failsEarly reports whether a mistake, such as a panic, has kept the function from showing its arguments for all steps.
func (r *Replay) failsEarly() bool { return r.Stopped == Misfits && r.Taken < len(r.Steps) }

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
