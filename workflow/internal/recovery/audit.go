package recovery

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// audit is a dry replay of a run that has ended, with its Undo functions. It tells which effects those have reversed.
type audit struct {
	replay  *replay.Replay
	failure error
	forward []*record.Step // the steps before the run began to undo them
}

func (p Planner) audit() audit {
	a := audit{replay: p.replay.DryRun()}
	_, a.failure = a.replay.Execute()
	a.forward = slices.DeleteFunc(slices.Clone(a.replay.Steps), p.Header.Course.Undoes)
	return a
}

// fits reports whether the code has taken all steps of the journal, and has failed again.
func (a audit) fits() bool { return a.replay.Stopped == replay.NotStopped && a.failure != nil }

// effects yields each step that may have taken effect, and whether an Undo of its own has reversed that. An Undo belongs
// to the first step of its branch after its registration that can have an effect, or that begins a branch.
func (a audit) effects() iter.Seq2[*record.Step, bool] {
	return func(yield func(*record.Step, bool) bool) {
		undos := slices.Concat(a.replay.Undos, a.replay.CalledUndos)
		paired := make(map[int32]int) // by branch, the steps that it had taken after the last such step
		for _, s := range a.forward {
			if !a.acts(s) && s.Kind != record.BranchStep {
				continue
			}
			from := paired[s.Branch]
			paired[s.Branch] = s.Index + 1
			reverses := func(u replay.Undo) bool {
				return u.Branch == s.Branch && from <= u.Before && u.Before <= s.Index && a.hasWorked(u)
			}
			undone := a.fits() && slices.ContainsFunc(undos, reverses)
			if a.acts(s) && !a.leftNothing(s) && !yield(s, undone) {
				return
			}
		}
	}
}

// acts reports whether s can change anything outside the journal. Only a replay tells an Update from a Local.
func (a audit) acts(s *record.Step) bool {
	switch s.Kind {
	case record.LocalStep:
		return s.Seen.Updates || s.Index >= a.replay.Taken
	case record.EachStep:
		return s.LoadBatch(a.replay.Tx).Items > 0
	}
	return s.Kind.ActsOutside()
}

// leftNothing reports whether s is known to have had no lasting effect. A task that has run out of tries is not: only
// its replies may have been lost.
func (a audit) leftNothing(s *record.Step) bool {
	switch s.Kind {
	case record.TaskStep:
		return a.replay.Store.WasRefused(s)
	case record.EachStep:
		return false
	case record.ChildStep:
		return s.ChildFailure(a.replay.Tx).Repeatable
	}
	return s.Progress == record.StepFailed
}

func (a audit) hasWorked(u replay.Undo) bool {
	failedOrOpen := func(s *record.Step) bool { return a.acts(s) && s.Progress != record.StepSucceeded }
	return slices.ContainsFunc(u.Steps, a.acts) && !slices.ContainsFunc(u.Steps, failedOrOpen)
}

// String lists the effects for an operator, beginning with those that would happen twice.
func (a audit) String() string {
	const maxListed = 20
	var standing, reversed []string
	for s, undone := range a.effects() {
		if undone {
			reversed = append(reversed, s.String()+", undone")
		} else {
			standing = append(standing, s.String()+", NOT undone by an Undo of its own")
		}
	}
	all := slices.Concat(standing, reversed)
	if len(all) > maxListed {
		all = append(all[:maxListed], fmt.Sprintf("and %d more", len(all)-maxListed))
	}
	return strings.Join(all, "; ")
}
