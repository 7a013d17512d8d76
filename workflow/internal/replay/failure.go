package replay

import (
	"errors"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Diagnosis finds the step because of which a function has failed.
type Diagnosis struct{ replay *Replay }

// Diagnosis returns that of r.
func (r *Replay) Diagnosis() Diagnosis { return Diagnosis{r} }

// Sighting is the first time that a call of the function reads the error of a step, or cancels the step.
type Sighting struct {
	Step     *record.Step
	Position int  // see Replay.Position
	Read     bool // else it has cancelled the step
}

// Sightings are those of one call, in their order.
type Sightings struct {
	All []Sighting
	// final counts those on which the journal may depend, since the function has taken a step after them, or a cancel
	// has ended a later wait.
	Final int
}

func (g *Sightings) makeFinal() { g.Final = len(g.All) }

// Sight notes that the function has read the error of s, or has cancelled s.
func (r *Replay) Sight(s *record.Step, read bool) {
	if !s.Seen.Sighted {
		s.Seen.Sighted = true
		r.Sightings.All = append(r.Sightings.All, Sighting{Step: s, Position: r.Position, Read: read})
	}
}

// carries reports whether a function's failure includes the error of s, which has failed.
func (d Diagnosis) carries(failure error, s *record.Step) bool {
	return strings.Contains(failure.Error(), s.Problem(d.replay.Tx).Error()) || d.batchExplains(s, failure)
}

// exhaustedStep returns the step that has run out of tries, and so made the function return failure; nil if there is none.
func (d Diagnosis) exhaustedStep(failure error) *record.Step {
	if failure == nil {
		return nil
	}
	if d.replay.EndsByCancel(failure) {
		return d.exhaustedCleanUp(failure)
	}
	for i, g := range slices.Backward(d.replay.Sightings.All) {
		if !g.Read || !d.replay.Store.Unexpected(g.Step) {
			continue
		}
		last := i >= d.replay.Sightings.Final // the function has taken no step since, so it has not dealt with the error
		if last || explains(g.Step.Problem(d.replay.Tx), failure) || d.batchExplains(g.Step, failure) {
			return g.Step
		}
	}
	return nil
}

// exhaustedCleanUp is exhaustedStep for a function that returns its cancel. A step counts only if it began after the
// cancel, and the function returns its error too.
func (d Diagnosis) exhaustedCleanUp(failure error) *record.Step {
	for _, g := range slices.Backward(d.replay.Sightings.All) {
		if !g.Read || d.replay.Header.PrecedesCancel(g.Step) || !d.replay.Store.Unexpected(g.Step) {
			continue
		}
		if d.carries(failure, g.Step) {
			return g.Step
		}
	}
	return nil
}

// explains reports whether the unexpected problem of a step is the likely cause of a function's failure.
func explains(p *typed.Problem, failure error) bool {
	wrapped := record.ProblemsIn(failure)
	if len(wrapped) == 0 { // the function has put an error of its own in the place of the step's
		return typed.ProblemOf(failure).Status >= 500 || strings.Contains(failure.Error(), p.Error())
	}
	onlyRefusals := true
	for _, ofStep := range wrapped {
		refusal := ofStep.Declared && ofStep.Status < 500 && !errors.Is(ofStep, typed.ErrCanceled)
		if ofStep.Detail == p.Detail && (!refusal || ofStep.Code == p.Code) { // only an undecided child's problem is a refusal
			return true
		}
		onlyRefusals = onlyRefusals && refusal
	}
	return !onlyRefusals && strings.Contains(failure.Error(), p.Error())
}

// batchExplains is explains for a batch with items that have run out of tries. The function may return any item's error.
func (d Diagnosis) batchExplains(s *record.Step, failure error) bool {
	if s.Kind != record.EachStep {
		return false
	}
	details := make(map[string]bool)
	for _, ofItem := range record.ProblemsIn(failure) {
		details[ofItem.Detail] = true
	}
	if len(details) == 0 {
		return false
	}
	b := s.LoadBatch(d.replay.Tx)
	return slices.ContainsFunc(b.LoadEntries(d.replay.Tx), func(e record.Entry) bool {
		return e.State == record.ItemExhausted && details[b.ProblemOf(e).Detail]
	})
}

// ExhaustedInUndo returns the method that holds the run, since it ran out of tries in an Undo function; "" if none does.
func (d Diagnosis) ExhaustedInUndo() string {
	for _, g := range slices.Backward(d.replay.Sightings.All[d.replay.Sightings.Final:]) {
		if d.replay.InUndo.Number > 0 && g.Read && d.replay.Store.Unexpected(g.Step) {
			return g.Step.MethodName()
		}
	}
	return ""
}
