package workflow

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// This file keeps a run that has ended, and removes it.

const (
	defaultKeep          = 24 * time.Hour
	defaultKeepExhausted = 7 * 24 * time.Hour
)

func (f Workflow[A, R]) keepExhausted() time.Duration {
	return cmp.Or(f.KeepExhausted, f.Keep, defaultKeepExhausted)
}

// keep returns how long the run stays after its end.
func (t *turn) keep() time.Duration {
	switch d := t.service.workflows[t.header.Workflow]; {
	case d == nil:
		return defaultKeep
	case t.header.Exhausted, t.neededByParent():
		return d.keepExhausted
	case t.header.failedAgain():
		return max(d.keep, d.keepExhausted)
	default:
		return d.keep
	}
}

// failedAgain reports whether the run has failed after a retry. Even a business refusal may then be due to the outage.
func (h *header) failedAgain() bool { return h.State == Failed && h.Retries > 0 }

// neededByParent reports whether the run is a child that a retry of its parent may come back to.
func (t *turn) neededByParent() bool {
	if t.header.Child && t.header.State == Failed && t.failedUnexpectedly() { // its parent runs out of tries
		return true
	}
	if t.header.Retries == 0 {
		return t.header.CanceledByParent
	}
	o := t.loadOrigin()
	return o.Parent != "" || t.header.CanceledByParent
}

func (t *turn) failedUnexpectedly() bool {
	p := t.problem()
	return p != nil && p.Status >= 500
}

// problem returns the error with which the run has ended; nil if there is none.
func (t *turn) problem() *typed.Problem {
	if t.stored.newEnding {
		return t.stored.ending.Problem
	}
	run, _ := loadSummary(t.tx)
	return run.Problem
}

// onForget frees the key of a run that has been kept for long enough.
func (s *service) onForget(tx *ringcore.Tx, _ none) (none, error) {
	switch t := s.open(tx); {
	case t == nil:
	case t.header.Closing:
		setTimer(tx, resumeCommand(s.name), 0) // release 4 may have taken the last one
		setTimer(tx, forgetCommand(s.name), time.Second)
	case !t.header.State.ended(): // a restore has set the run back
	case (t.header.State != Completed || t.neededByParent()) && !tx.Passed(t.keptUntil().Add(-timerSlack)):
		t.keepLonger()
	default:
		t.forget()
	}
	return none{}, tx.Err()
}

func (t *turn) keptUntil() time.Time { return timeOf(t.header.Ended).Add(t.keep()) }

// keepLonger is for a run whose time a release has raised, as during a long outage.
func (t *turn) keepLonger() {
	setTimer(t.tx, forgetCommand(t.service.name), t.keptUntil().Sub(t.tx.Now()))
	if !t.header.Exhausted {
		return
	}
	w := t.load()
	for _, s := range slices.Backward(w.steps) {
		if w.unexpected(s) {
			t.tx.MarkRun(t.header.Workflow, string(Failed), s.methodName(), t.keptUntil())
			return
		}
	}
}

func (t *turn) forget() {
	t.tx.UnmarkRun()
	t.remove()
	if t.mayHave(storedSignals) {
		clearMap(t.tx, signalsMap)
	}
}

// Free removes a run that has ended, with its result and its unread signals, so that its key can start another. It fails
// with ringcore.ErrConflict if the run has not ended, and with ringcore.ErrNotFound if the key has no run of f.
func (f Workflow[A, R]) Free(ctx context.Context, on typed.Caller, key string) error {
	_, err := freeCommand(f.Service).Do(ctx, on, key, runFilter{Workflow: f.Name})
	return err
}

func freeCommand(service string) typed.Command[runFilter, none] {
	return typed.Command[runFilter, none]{Service: service, Name: "workflow.free"}
}

func (s *service) onFree(tx *ringcore.Tx, of runFilter) (none, error) {
	tx.UseReserve()
	t := s.openRunOf(tx, of.Workflow)
	switch {
	case t == nil:
		return none{}, noRun(tx)
	case !t.header.State.ended():
		return none{}, t.conflict("has not ended: cancel or kill it first")
	case t.header.Closing:
		return none{}, t.conflict("is still cancelling its steps: try again in a moment")
	}
	t.warnFormerParents()
	tx.Cancel(forgetCommand(s.name).Name)
	t.forget()
	return none{}, tx.Err()
}
