package workflow

import (
	"slices"
	"strings"
	"time"
)

// This file tells the cluster's status and metrics of runs that end or need an operator.

// heldMarkLasts returns how long the mark of a held run counts. The run renews it, but not while its service is paused.
// So it expires only if release 4 can end the run, which would leave the mark behind.
func (w *Run) heldMarkLasts() time.Duration {
	const day = 24 * time.Hour
	if slices.ContainsFunc(w.steps, func(s *step) bool { return s.format() >= format2 }) {
		return 10 * 365 * day
	}
	return day
}

// exhaustedInUndo returns the method that holds the run, since it ran out of tries in an Undo function; "" if none does.
func (w *Run) exhaustedInUndo() string {
	for _, g := range slices.Backward(w.sightings.all[w.sightings.final:]) {
		if w.undo.Number > 0 && g.read && w.unexpected(g.step) {
			return g.step.methodName()
		}
	}
	return ""
}

// reportHeld is for a run that is held, and will be tried again after pause.
func (w *Run) reportHeld(pause time.Duration) {
	method := w.exhaustedInUndo()
	w.tx.MarkRun(w.header.Workflow, string(Held), method, w.tx.Now().Add(w.heldMarkLasts()))
	if method != "" && w.checking == nil { // the mark says all, but CrashAtEachStep looks for the warning
		return
	}
	advice := "It goes on under a release that fits it"
	if w.undo.Number > 0 {
		advice += ", or by ringcore workflow retry or skip-undo"
	}
	w.warn("run_held", pause, "is held: "+w.header.Held.Reason+". "+advice)
}

// endHold is for a run that goes on or ends.
func (t *turn) endHold() {
	if t.header.Held != nil {
		t.header.Held = nil
		t.tx.UnmarkRun()
	}
}

// noteExhausted precedes the end of a run as failed.
func (w *Run) noteExhausted() {
	if w.exhausted != nil {
		w.header.Exhausted = true
		w.tx.MarkRun(w.header.Workflow, string(Failed), w.exhausted.methodName(), w.tx.Now().Add(w.keep()))
	}
}

// countEnd is for a run that has just ended.
func (t *turn) countEnd() {
	outcome := string(t.header.State)
	if t.header.Exhausted {
		outcome = "exhausted"
	}
	t.tx.CountRun(t.header.Workflow, outcome)
}

// methodName is the name of a task, command or workflow, without its service.
func (t target) methodName() string {
	if t.kind == callStep || t.kind == childStep {
		_, name, _ := strings.Cut(t.name, "/")
		return name
	}
	return t.name
}
