package workflow

import (
	"slices"
	"strings"
	"time"
)

// This file tells the cluster's status and metrics of runs that end or need an operator.

// heldMarkLasts is far longer than the pause after which a held run renews its mark.
const heldMarkLasts = 24 * time.Hour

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
	w.tx.MarkRun(w.header.Workflow, string(Held), method, w.tx.Now().Add(heldMarkLasts))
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
