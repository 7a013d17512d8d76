package replay

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has the steps of a run with branches. Its journal stays one list, in which each step names its branch. So all that
// counts by index works as in any run, and Steps[:Taken] are still the steps that the call has taken.

// takeAmongBranches is Take.
func (r *Replay) takeAmongBranches(to record.Target, args Arguments, begin func(*record.Step) error) *record.Step {
	b := r.branches.current
	for r.awaitPlace(b, to.Kind); r.Taken == len(r.Steps) && r.awaitsNextTurn(); r.awaitPlace(b, to.Kind) {
		r.yieldInMemory()
	}
	s := r.take(to, args, begin)
	b.steps = append(b.steps, s)
	return s
}

// awaitPlace returns when b may take a step. In the journal's order it seldom waits: only after a deploy has given b another
// step, a retry has changed the order, or a lasting cancel has come.
func (r *Replay) awaitPlace(b *branch, kind record.Kind) {
	for {
		r.leaveIfCanceled()
		r.leaveIfSkipped(b)
		if b.isRoot() && r.Header.Canceled != 0 && kind != record.LocalStep {
			r.leaveIfStopping()
		}
		r.CheckLimit(r.Taken+1, record.MaxSteps) // first, since the step that exceeds it has no place
		if r.hasPlace(b) {
			return
		}
		_ = r.park(wait{cond: func() bool { return r.hasPlace(b) }, firm: b.isRoot()}, nil) // only the root gets an error
	}
}

// hasPlace reports whether the journal's next step is b's, or is a new one.
//
// Once a lasting cancel has come, a branch gets no new place to go forward. It waits where it is, until the root has got that
// cancel and ends the branch. In a replay the journal may then go on with the branch's own compensation, which is no such place.
func (r *Replay) hasPlace(b *branch) bool {
	stopped := !b.isRoot() && !b.compensates && (r.Header.HasLastingCancel() || r.cancelWillLast())
	if r.Taken == len(r.Steps) {
		return !stopped
	}
	next := r.Steps[r.Taken]
	return next.Branch == b.number() && !(stopped && next.Undoes)
}

// placeInBranch notes the branch of a step that begins.
func (r *Replay) placeInBranch(s *record.Step) {
	b := r.branches.current
	s.Branch, s.In, s.Undoes = b.number(), b.step, b.compensates
}

// finishAmongBranches is finish.
func (r *Replay) finishAmongBranches(steps []*record.Step) {
	steps = slices.DeleteFunc(slices.Clone(steps), func(s *record.Step) bool { return s.Kind == record.BranchStep })
	for _, s := range steps {
		r.cancel(s)
	}
	for _, s := range slices.Backward(steps) {
		if wasOpen := !s.Done() || s.Ended > r.branches.clock; wasOpen {
			r.awaitFirmly(wait{step: s, on: []*record.Step{s}})
		}
	}
}

// PlaceOf returns what the ID of the new step s follows from: the seed of its branch, and its place there. Neither depends on
// the order in which the branches have run.
func (r *Replay) PlaceOf(s *record.Step) (seed string, place int) {
	if r.branches == nil {
		return r.Header.Course.Seed, s.Index
	}
	for _, earlier := range r.Steps[:s.Index] {
		if earlier.Branch == s.Branch {
			place++
		}
	}
	return r.seedOf(s.In), place
}

// seedOf returns the seed of the branch that s begins, or the run's for nil.
func (r *Replay) seedOf(s *record.Step) string {
	if s == nil {
		return r.Header.Course.Seed
	}
	namesakes := 0
	for _, earlier := range r.Steps[:s.Index] {
		if earlier.Branch == s.Branch && earlier.Target == s.Target {
			namesakes++
		}
	}
	return record.Derive(r.seedOf(s.In), "branch", namesakes, s.Name)
}

// gatherForBranches lets the results of many waiting branches share a replay. A function in memory needs no replay.
func (r *Replay) gatherForBranches() {
	open := 0
	for _, i := range r.waiting {
		if r.Steps[i].Kind.ActsOutside() {
			open++
		}
	}
	if r.Stopped == Waits && open >= minGathered && r.residence.presence != blocked {
		r.Header.Gathering.Begin(open, min(time.Duration(open)*pausePerResult, maxGatherPause))
	}
}
