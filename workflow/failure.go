package workflow

import (
	"errors"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/typed"
)

// This file finds the steps because of which a function has failed.

// sighting is the first time that a call of the function reads the error of a step, or cancels the step.
type sighting struct {
	step     *step
	position int  // see Run.position
	read     bool // else it has cancelled the step
}

// sightings are those of one call, in their order.
type sightings struct {
	all []sighting
	// final counts those on which the journal may depend, since the function has taken a step after them, or a cancel
	// has ended a later wait.
	final int
}

func (g *sightings) makeFinal() { g.final = len(g.all) }

func (w *Run) sight(s *step, read bool) {
	if s.sightedBy != w {
		s.sightedBy = w
		w.sightings.all = append(w.sightings.all, sighting{step: s, position: w.position, read: read})
	}
}

// unexpected reports whether a step has ended without a decision of the other side: it was not refused or cancelled.
func (t *turn) unexpected(s *step) bool {
	p := s.problem(t.tx)
	if p == nil || s.kind == localStep || errors.Is(p, ErrCanceled) {
		return false
	}
	undeclaredOfTask := s.kind.runsTasks() && !p.Declared // those are tried again whatever their status
	signalMetOutage := s.kind == callStep && strings.HasSuffix(p.Detail, sendAgainAfterRetry)
	return p.Status >= 500 || undeclaredOfTask || signalMetOutage || s.childFailure(t.tx).Undecided
}

// unfinished reports whether a step has failed with its work possibly still to do.
func (w *Run) unfinished(s *step) bool {
	canceled := s.progress == failed && errors.Is(s.problem(w.tx), ErrCanceled)
	return w.unexpected(s) || canceled && s.kind.actsOutside()
}

// carries reports whether a function's failure includes the error of s, which has failed.
func (w *Run) carries(failure error, s *step) bool {
	return strings.Contains(failure.Error(), s.problem(w.tx).Error()) || w.batchExplains(s, failure)
}

// exhaustedStep returns the step that has run out of tries, and so made the function return failure; nil if there is none.
func (w *Run) exhaustedStep(failure error) *step {
	if failure == nil {
		return nil
	}
	if w.endsByCancel(failure) {
		return w.exhaustedCleanUp(failure)
	}
	for i, g := range slices.Backward(w.sightings.all) {
		if !g.read || !w.unexpected(g.step) {
			continue
		}
		last := i >= w.sightings.final // the function has taken no step since, so it has not dealt with the error
		if last || explains(g.step.problem(w.tx), failure) || w.batchExplains(g.step, failure) {
			return g.step
		}
	}
	return nil
}

// exhaustedCleanUp is exhaustedStep for a function that returns its cancel. A step counts only if it began after the
// cancel, and the function returns its error too.
func (w *Run) exhaustedCleanUp(failure error) *step {
	for _, g := range slices.Backward(w.sightings.all) {
		if !g.read || w.header.precedesCancel(g.step) || !w.unexpected(g.step) {
			continue
		}
		if w.carries(failure, g.step) {
			return g.step
		}
	}
	return nil
}

func (w *Run) endsByCancel(failure error) bool {
	return w.cancelsSeen > 0 && errors.Is(failure, ErrCanceled)
}

// explains reports whether the unexpected problem of a step is the likely cause of a function's failure.
func explains(p *typed.Problem, failure error) bool {
	wrapped := problemsIn(failure)
	if len(wrapped) == 0 { // the function has put an error of its own in the place of the step's
		return typed.ProblemOf(failure).Status >= 500 || strings.Contains(failure.Error(), p.Error())
	}
	onlyRefusals := true
	for _, ofStep := range wrapped {
		refusal := ofStep.Declared && ofStep.Status < 500 && !errors.Is(ofStep, ErrCanceled)
		if ofStep.Detail == p.Detail && (!refusal || ofStep.Code == p.Code) { // only an undecided child's problem is a refusal
			return true
		}
		onlyRefusals = onlyRefusals && refusal
	}
	return !onlyRefusals && strings.Contains(failure.Error(), p.Error())
}

// problemsIn returns all errors of steps that err wraps or joins.
func problemsIn(err error) (all []*typed.Problem) {
	for left := []error{err}; len(left) > 0; left = left[1:] {
		switch e := left[0].(type) { //nolint:errorlint // errors.As finds only the first
		case *typed.Problem:
			all = append(all, e)
		case interface{ Unwrap() []error }:
			left = append(left, e.Unwrap()...)
		case interface{ Unwrap() error }:
			left = append(left, e.Unwrap())
		default:
			if p, found := errors.AsType[*typed.Problem](e); found {
				all = append(all, p)
			}
		}
	}
	return all
}

// batchExplains is explains for a batch with items that have run out of tries. The function may return any item's error.
func (w *Run) batchExplains(s *step, failure error) bool {
	if s.kind != eachStep {
		return false
	}
	details := make(map[string]bool)
	for _, ofItem := range problemsIn(failure) {
		details[ofItem.Detail] = true
	}
	if len(details) == 0 {
		return false
	}
	b := s.loadBatch(w.tx)
	return slices.ContainsFunc(b.loadEntries(w.tx), func(e entry) bool {
		return e.state == itemExhausted && details[b.problemOf(e).Detail]
	})
}

// repeatable returns the failed steps from the index first on that can begin again, since nothing in the journal depends
// on their outcomes. cause is where the function has first read one of them; nil if it has read none.
//
// If refusalsStand, it leaves out steps that got a business refusal, and children that a user has stopped.
func (w *Run) repeatable(first int, refusalsStand bool) (steps []int, cause *sighting) {
	eligible := func(s *step) bool {
		if s.index < first || s.progress != failed {
			return false
		}
		canceled := errors.Is(s.problem(w.tx), ErrCanceled) && !s.childFailure(w.tx).Stopped
		return !refusalsStand || w.unexpected(s) || canceled
	}
	stands := make(map[*step]bool)
	for i, g := range w.sightings.all {
		if i >= w.sightings.final && g.read && eligible(g.step) {
			cause = &g
			break
		}
		stands[g.step] = true
	}
	for _, s := range w.steps {
		if !stands[s] && eligible(s) {
			steps = append(steps, s.index)
		}
	}
	return steps, cause
}
