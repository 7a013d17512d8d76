package workflow

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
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
	switch d := t.service.workflows[t.Header.Workflow]; {
	case d == nil:
		return defaultKeep
	case t.Header.Exhausted, t.neededByParent():
		return d.keepExhausted
	case t.Header.FailedAgain():
		return max(d.keep, d.keepExhausted)
	default:
		return d.keep
	}
}

// removalInterval is the time between two removals of ended runs in one partition.
const removalInterval = time.Second

// planRemoval sets the timer that removes the run once it has been kept for that long.
//
// A removal costs little beside its commit. So its time is rounded up, and the runs of a partition that end within one
// interval are removed by one commit. A shorter Keep is not rounded, since its author wants the key back at once.
func (t *turn) planRemoval(keep time.Duration) {
	due := t.Tx.Now().Add(keep)
	if keep >= removalInterval {
		// Steps of the golden ratio spread any number of partitions over the interval, so they do not all commit at once.
		phase := time.Duration(t.Tx.Partition()) * (removalInterval * 618 / 1000) % removalInterval
		due = due.Add(phase).Truncate(removalInterval).Add(removalInterval - phase)
	}
	forget := event.Forget(t.service.name)
	t.Tx.Fail(forget.At(t.Tx, forget.Name, due, none{}))
}

// neededByParent reports whether the run is a child that a retry of its parent may come back to.
func (t *turn) neededByParent() bool {
	if t.Header.Disowned {
		return false
	}
	if t.Header.Child && t.Header.State == record.Failed && t.Store.FailedUnexpectedly() { // its parent runs out of tries
		return true
	}
	if t.Header.Retries == 0 {
		return t.Header.CanceledByParent
	}
	o := t.Store.LoadOrigin()
	return o.Parent != "" || t.Header.CanceledByParent
}

// onForget frees the key of a run that has been kept for long enough.
func (s *service) onForget(tx *ringcore.Tx, _ none) (none, error) {
	switch t := s.openUntraced(tx); {
	case t == nil:
	case t.Header.Closing:
		event.SetTimer(tx, event.Resume(s.name), 0) // release 4 may have taken the last one
		event.SetTimer(tx, event.Forget(s.name), time.Second)
	case !t.Header.State.Ended(): // a restore has set the run back
	case (t.Header.State != record.Completed || t.neededByParent()) && !tx.Passed(t.keptUntil().Add(-record.TimerSlack)):
		t.keepLonger()
	default:
		t.forget()
		t.rememberEnd()
	}
	return none{}, tx.Err()
}

func (t *turn) keptUntil() time.Time { return record.TimeOf(t.Header.Ended).Add(t.keep()) }

// keepLonger puts off the deletion of an ended run whose retention period a new release has raised, as during a long outage.
func (t *turn) keepLonger() {
	event.SetTimer(t.Tx, event.Forget(t.service.name), t.keptUntil().Sub(t.Tx.Now()))
	if !t.Header.Exhausted {
		return
	}
	r := t.load()
	for _, s := range slices.Backward(r.Steps) {
		if r.Store.Unexpected(s) {
			t.Tx.MarkRun(t.Header.Workflow, string(record.Failed), s.MethodName(), t.keptUntil())
			return
		}
	}
}

func (t *turn) forget() {
	t.Store.EndRequests()
	if t.Header.Exhausted {
		t.warnOfUnreadSignals()
	}
	if t.Header.MayNeedChildren() || t.Header.Closing {
		t.disownChildren(t.Store.LoadSteps())
	}
	t.Tx.UnmarkRun()
	t.Store.Remove()
	if t.Store.MayHave(record.StoredSignals) {
		t.Header.ClearOwnSignals(t.Tx, t.successor != nil)
	}
}

// rememberEnd follows the removal of a run that no other replaces.
func (t *turn) rememberEnd() {
	if t.service.dropsLateSignals(t.Header.Workflow) {
		t.Header.RememberEnd(t.Tx)
	}
}

// Free removes a run that has ended, with its result and its unread signals, so that its key can start another. It also
// removes the key's past runs of f; with [Workflow.Only], it removes one run and no other. It fails with ringcore.ErrConflict
// if the run has not ended, and with ringcore.ErrNotFound if the key has no run of f, present or past.
func (f Workflow[A, R]) Free(ctx context.Context, on typed.Caller, key string) error {
	_, err := onlyCommand(f.only, freeCommand(f.Service)).Do(ctx, on, key, runFilter{Workflow: f.Name})
	return err
}

func freeCommand(service string) typed.Command[runFilter, none] {
	return typed.Command[runFilter, none]{Service: service, Name: "workflow.free"}
}

func (s *service) onFree(tx *ringcore.Tx, of runFilter) (none, error) {
	tx.UseReserve()
	hadPast := record.PastFilter{Workflow: of.Workflow}.Delete(tx)
	switch t := s.openRunOf(tx, of.Workflow); {
	case t != nil:
		return none{}, t.freeEnded()
	case hadPast:
		return none{}, tx.Err()
	}
	return none{}, noRun(tx)
}

// freeEnded is Free for the key's present run.
func (t *turn) freeEnded() error {
	if !t.Header.State.Ended() {
		return t.conflict("has not ended: cancel or kill it first")
	}
	if err := t.leaveOpenSteps(); err != nil {
		return typed.Permanent(err)
	}
	t.free()
	t.rememberEnd()
	return t.Tx.Err()
}

// free removes a run that has ended, before its time.
func (t *turn) free() {
	t.retrier().warnFormerParents()
	t.Tx.Cancel(event.Forget(t.service.name).Name)
	t.forget()
}
