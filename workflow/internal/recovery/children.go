package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// RiskOfRepeating returns why a parent that starts afresh should not repeat this child, which has ended; "" if it may.
// One that has completed is like any other step of its parent, unless somebody has had a part in it.
func (p Planner) RiskOfRepeating() string {
	switch risk := p.riskBeyondSteps(); {
	case risk != "":
		return risk
	case p.HasOpenSteps():
		return "Some of its steps are still open"
	case p.replay.Origin.Latest != nil:
		return "Its steps before its last Restart are unknown, and would happen twice"
	case p.Header.State == record.Completed:
		return p.riskOfOverturning(p.replay.Steps)
	}
	return p.riskOfAfresh(p.audit())
}

// doubtOfChildren follows a replay. It names a child that the failure has cancelled, and whose result a retry would
// take for that of its whole work; "" if there is none.
func (p Planner) doubtOfChildren(cause *replay.Sighting) string {
	for _, i := range p.Header.Course.LateChildren {
		givenUpEarlier := func(g replay.Sighting) bool {
			return g.Step.Index == i && (cause == nil || g.Position < cause.Position)
		}
		if i >= p.replay.InUndo.From && !slices.ContainsFunc(p.replay.Sightings.All, givenUpEarlier) {
			return fmt.Sprintf("%v has completed after the failure cancelled it, and may have stopped early", p.replay.Steps[i])
		}
	}
	return ""
}

// HasIgnoredFailure reports whether a completed run has left work undone.
func (p Planner) HasIgnoredFailure() bool {
	return slices.ContainsFunc(p.replay.Steps, p.Store.Unfinished)
}

// WarnOfUnusedUndos warns if a child that is about to be replaced has completed, and so has never run its Undo functions. It
// refuses nothing, since its parent may have compensated for it.
func (p Planner) WarnOfUnusedUndos() {
	if p.Header.State != record.Completed {
		return
	}
	dry := p.replay.DryRun()
	_, _ = dry.ReplayEnded() // only what it registers matters
	if len(dry.Undos) > 0 {
		p.Store.Notice(record.DoubtfulRun, "unused undos", "is repeated for a parent that has started afresh. It had completed, so its own Undo functions never ran: "+
			"check that those of its parent have reversed its work")
	}
}

// hasRiskyChild reports whether a child of the run may not be safe to repeat.
func (p Planner) hasRiskyChild() bool {
	return p.Header.Course.RiskyChild || slices.ContainsFunc(p.replay.Steps, func(s *record.Step) bool {
		return p.startsRunByCall(s) || s.Kind == record.ChildStep && s.Progress != record.StepSucceeded && !s.ChildFailure(p.Tx).Repeatable
	})
}

// startsRunByCall knows only the workflows of the run's own service.
func (p Planner) startsRunByCall(s *record.Step) bool {
	name, ownService := strings.CutPrefix(s.Name, p.replay.Service+"/")
	return s.Kind == record.CallStep && ownService && p.replay.Code.Functions[name] != nil
}

// LastFailedChild returns course.FailedChild for the run's next journal.
func (p Planner) LastFailedChild() string {
	if p.DoubtOfMissedChild() != "" {
		return p.Header.Course.FailedChild
	}
	for _, s := range slices.Backward(p.replay.Steps) {
		if s.Kind == record.ChildStep && s.Progress == record.StepFailed {
			return s.Key
		}
	}
	return ""
}

// DoubtOfMissedChild names a failed child of an earlier journal, of which this one knows nothing; "" if there is none.
func (p Planner) DoubtOfMissedChild() string {
	key := p.Header.Course.FailedChild
	if key == "" || slices.ContainsFunc(p.replay.Steps, func(s *record.Step) bool { return s.Kind == record.ChildStep && s.Key == key }) {
		return ""
	}
	return fmt.Sprintf("has started afresh, and has not come back to its child %.200q, which may have been retried or cancelled", key)
}
