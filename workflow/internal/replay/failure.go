package replay

import (
	"slices"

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
	Position int  // see Replay.position
	Read     bool // else it has cancelled the step
}

// Sightings are those of one call, in their order.
type Sightings struct {
	All []Sighting
	// Final counts those on which the journal may depend, since the function has taken a step after them, or a cancel
	// has ended a later wait.
	Final int
}

func (g *Sightings) makeFinal() { g.Final = len(g.All) }

// sight notes that the function has read the error of s, or has cancelled s.
func (r *Replay) sight(s *record.Step, read bool) {
	if !s.Seen.Sighted {
		s.Seen.Sighted = true
		r.Sightings.All = append(r.Sightings.All, Sighting{Step: s, Position: r.position, Read: read})
	}
}

// Track notes that the function gets p as the error of s. The step is later found by that pointer, whatever the texts say.
func (d Diagnosis) Track(p *typed.Problem, s *record.Step) *typed.Problem {
	record.Put(&d.replay.sources, p, s)
	return p
}

// Carries reports whether a function's failure wraps or joins the error of s.
func (d Diagnosis) Carries(failure error, s *record.Step) bool {
	return slices.ContainsFunc(record.ProblemsIn(failure), func(p *typed.Problem) bool { return d.replay.sources[p] == s })
}

// exhaustedStep returns the step that has run out of tries, and so made the function return failure; nil if there is none.
func (d Diagnosis) exhaustedStep(failure error) *record.Step {
	if failure == nil {
		return nil
	}
	if d.replay.EndsByCancel(failure) {
		return d.exhaustedCleanUp(failure)
	}
	// The function may have put an unexpected error of its own in the place of the step's.
	replaced := len(record.ProblemsIn(failure)) == 0 && typed.ProblemOf(failure).Status >= 500
	for i, g := range slices.Backward(d.replay.Sightings.All) {
		if !g.Read || !d.replay.Store.Unexpected(g.Step) {
			continue
		}
		last := i >= d.replay.Sightings.Final // the function has taken no step since, so it has not dealt with the error
		if last || replaced || d.Carries(failure, g.Step) {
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
		if d.Carries(failure, g.Step) {
			return g.Step
		}
	}
	return nil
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
