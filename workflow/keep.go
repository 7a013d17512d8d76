package workflow

import (
	"cmp"
	"context"
	"maps"
	"strings"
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

// childKeptUntil returns when the failed child of s is removed; 0 if s has none.
func (w *Run) childKeptUntil(s *step) int64 {
	until := s.childFailure(w.tx).KeptUntil
	if until == 0 && s.keptFor > 0 && w.unfinished(s) { // an older release does not tell, so only a replay knows
		return s.ended + s.keptFor.Microseconds()
	}
	return until
}

// failedChildren returns course.FailedChildren for the run's next journal.
func (w *Run) failedChildren() map[string]int64 {
	all := maps.Clone(w.header.Course.FailedChildren)
	for _, s := range w.steps {
		if until := w.childKeptUntil(s); until != 0 {
			put(&all, s.childHash(), until)
		}
	}
	return all
}

func (t target) childHash() string {
	service, _, _ := strings.Cut(t.name, "/")
	return derive(service, t.key)[:12]
}

// takeFailedChild removes the child of a new step from c.FailedChildren, and returns its time; 0 if it is not there.
func (c *course) takeFailedChild(s *step) (keptUntil int64) {
	if len(c.FailedChildren) > 0 {
		keptUntil = c.FailedChildren[s.childHash()]
		delete(c.FailedChildren, s.childHash())
	}
	return keptUntil
}

// lacksFailedChild follows a replay. It reports whether the time to keep a failed child is over.
func (w *Run) lacksFailedChild() bool {
	for _, until := range w.failedChildren() {
		if w.tx.Passed(timeOf(until)) {
			return true
		}
	}
	return false
}

// keep returns how long the run stays after its end.
func (t *turn) keep() time.Duration {
	switch d := t.service.workflows[t.header.Workflow]; {
	case d == nil:
		return defaultKeep
	case t.header.Exhausted, t.neededByParent():
		return d.keepExhausted
	default:
		return d.keep
	}
}

// neededByParent reports whether the run is a child that a retry of its parent may come back to.
func (t *turn) neededByParent() bool {
	if p := t.stored.ending.Problem; t.header.Child && p != nil && p.Status >= 500 { // its parent runs out of tries
		return true
	}
	if t.header.Retries == 0 {
		return t.header.CanceledByParent
	}
	o := t.loadOrigin()
	return o.Parent != "" || t.header.CanceledByParent
}

// onForget frees the key of a run that has been kept for long enough.
func (s *service) onForget(tx *ringcore.Tx, _ none) (none, error) {
	switch t := s.open(tx); {
	case t == nil:
	case t.header.Closing:
		setTimer(tx, resumeCommand(s.name), 0) // release 4 may have taken the last one
		setTimer(tx, forgetCommand(s.name), time.Second)
	case t.header.State.ended(): // else a restore has set the run back
		tx.UnmarkRun()
		t.remove()
		if t.mayHave(storedSignals) {
			clearMap(tx, signalsMap)
		}
	}
	return none{}, tx.Err()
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
	switch t := s.openRunOf(tx, of.Workflow); {
	case t == nil:
		return none{}, noRun(tx)
	case !t.header.State.ended():
		return none{}, t.conflict("has not ended: cancel or kill it first")
	case t.header.Closing:
		return none{}, t.conflict("is still cancelling its steps: try again in a moment")
	}
	tx.Cancel(forgetCommand(s.name).Name)
	return s.onForget(tx, none{})
}
