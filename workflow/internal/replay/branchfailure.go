package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file keeps the sightings of a run with branches.
//
// Without branches, a sighting is final once the function has taken another step. Among branches that step may be of one that
// knows nothing of the failure. So each branch has its own unhandled sightings, which become final when it goes on or
// succeeds. Those of a branch that fails pass to whoever reads its error.

// adoptSightings gives the root those from before the first branch.
func (r *Replay) adoptSightings() {
	root := &r.branches.root
	for i, g := range r.Sightings.All {
		g.Step.Seen.Final = i < r.Sightings.Final
		if !g.Step.Seen.Final {
			root.unhandled = append(root.unhandled, g.Step)
		}
	}
}

// noteSighting is called for a new sighting by b. A cancel that follows no failure would be repeated by a retry, and so is final.
func (b *branch) noteSighting(s *record.Step, read bool) {
	s.Seen.Final = !read && len(b.unhandled) == 0
	if !s.Seen.Final {
		b.unhandled = append(b.unhandled, s)
	}
}

func (b *branch) makeFinal() {
	for _, s := range b.unhandled {
		s.Seen.Final = true
	}
	b.unhandled = b.unhandled[:0]
}

// sightAll notes that the current branch gives steps up.
func (r *Replay) sightAll(steps []*record.Step) {
	for _, s := range steps {
		r.sight(s, false)
	}
}

// inheritFailures is called when the current branch reads the outcome of b.
func (r *Replay) inheritFailures(b *branch) {
	b.step.Seen.Read = true
	reader := r.branches.current
	reader.unhandled = append(reader.unhandled, b.unhandled...)
}

// sortSightings puts the final sightings first, as they are in a run without branches.
func (r *Replay) sortSightings() {
	isFinal := func(g Sighting) bool { return g.Step.Seen.Final }
	g := &r.Sightings
	open := slices.DeleteFunc(slices.Clone(g.All), isFinal)
	g.All = slices.DeleteFunc(g.All, func(x Sighting) bool { return !isFinal(x) })
	g.Final = len(g.All)
	g.All = append(g.All, open...)
}

// reachesFunction reports whether the workflow's function has read the failure of s, itself or as the error of a branch.
func (r *Replay) reachesFunction(s *record.Step) bool {
	return r.branches == nil || slices.Contains(r.branches.root.unhandled, s)
}

// ExhaustedBranch returns the step because of which the branch of s has failed, if that step has run out of tries. It returns
// nil for any other step.
func (d Diagnosis) ExhaustedBranch(s *record.Step) *record.Step {
	bs := d.replay.branches
	if s.Kind != record.BranchStep || bs == nil || bs.byStep[s.Index] == nil {
		return nil
	}
	b := bs.byStep[s.Index]
	for _, g := range slices.Backward(d.replay.Sightings.All) {
		blamed := g.Read && (slices.Contains(b.unhandled, g.Step) || d.Carries(b.failure, g.Step))
		if blamed && d.replay.Store.Unexpected(g.Step) {
			return g.Step
		}
	}
	return nil
}

// FitsRetry reports whether the function still takes all recorded steps if a retry begins some of them again, and leaves others
// dormant. A branch may have acted on another's failure through a variable, which no sighting shows.
func (r *Replay) FitsRetry(repeated record.Repetition) bool {
	trial := r.DryRun()
	trial.Header.Repeat(repeated)
	trial.reopenRetriedSteps()
	_, _ = trial.Execute() // only where it stops matters
	return trial.Stopped != Misfits && trial.Taken == len(trial.Steps)
}
