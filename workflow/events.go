package workflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/recovery"
)

// This file has the handlers of what can happen to a run, but for signals and cancels. Each is one turn.

// start begins a run, or joins or replaces the one that the key has. waiter is nil unless it is a child.
func (s *service) start(tx *ringcore.Tx, o record.Origin, waiter *record.Parent) error {
	d := s.workflows[o.Workflow]
	switch {
	case d == nil:
		return ringcore.Errorf(ringcore.CodeNotSupported, "there is no workflow %q here: its parent may be of another release", o.Workflow)
	case len(tx.Key()) == 0:
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeBadRequest, "a run needs a key, such as an order's number"))
	case !utf8.Valid(tx.Key()): // children and listings get it as JSON
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeBadRequest, "the key %q is not UTF-8, as that of a run must be: write it in hex", tx.Key()))
	case o.Caller != "" && s.schedules.Reserves(tx):
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeConflict, "the key %q is reserved for a schedule: choose another", tx.Key()))
	case len(o.Args) > record.MaxValue:
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeTooLarge, "the arguments of %s have %d bytes, over %d: store them elsewhere", d.name, len(o.Args), record.MaxValue))
	}
	o.Seed = cmp.Or(o.Seed, s.schedules.Seed(tx, o.Workflow), record.NewSeed(tx))
	var failedChild string
	switch t := s.openUntraced(tx); {
	case t == nil:
	case t.isRerun(o):
		if why := t.refuseRerun(o, waiter); why != nil {
			return refuseStart(tx, waiter, why)
		}
		if err := t.postponeRerun(); err != nil {
			return err
		}
		t.free()
	case !t.retrier().outdatedBy(o):
		t.JoinTrace()
		return t.join(o, waiter)
	default:
		t.JoinTrace()
		if risk := t.retrier().riskOfReplacing(o); risk != "" {
			return refuseRetry(tx, waiter, "was not started afresh. "+risk+": check it, and retry or free it by its key")
		}
		replaced := t.load()
		failedChild = recovery.Of(replaced).LastFailedChild()
		if o.Bulk {
			recovery.Of(replaced).WarnOfUnusedUndos()
		}
		tx.Cancel(event.Forget(s.name).Name)
		tx.UnmarkRun()
		t.Store.Remove()
	}
	t := s.newTurn(record.NewStore(tx, record.Header{ID: record.NewID(), Workflow: o.Workflow, State: record.Running, Started: tx.Now().UnixMicro()}))
	t.Header.NoteRequest(tx)
	t.Store.BytesWritten = len(o.Args)
	t.Store.Create(o)
	t.Store.BeginCourse(o.Seed)
	t.Header.Course.NoteFailedChild(failedChild)
	if record.HasSignals(tx) {
		t.Store.WillHave(record.StoredSignals)
		tx.Cancel(event.Resume(s.name).Name) // see remindOfSignals
	}
	if waiter != nil {
		t.Header.RunFor(*waiter)
		t.Header.BecomeChild()
	}
	t.takeEarlyCancel(waiter)
	t.StartTrace(tx.Deferred() && s.schedules.Reserves(tx)) // else the runs of a schedule could share a trace
	if d.overdue > 0 {
		t.setOverdueTimer(d.overdue)
	}
	s.schedules.Report(t.Run, nil)
	return t.play(t.newReplay(o, nil))
}

// join is start for a key that has a run.
func (t *turn) join(o record.Origin, waiter *record.Parent) error {
	first := t.Store.LoadOrigin()
	switch {
	case t.Tx.Err() != nil:
		return t.Tx.Err()
	case o.Afresh != 0 && t.Header.IsChild() && first.HasParentOf(o) && !t.service.sameRun(first, o):
		return refuseRetry(t.Tx, waiter, "was not started afresh. It has gone on with other arguments than its parent gives it now: "+
			"check it, and finish its parent's work by hand")
	case !t.service.sameRun(first, o):
		return refuseStart(t.Tx, waiter, ringcore.Errorf(ringcore.CodeConflict, "the key %q has another run, and nothing was started: each run needs a key of its own", t.Tx.Key()))
	case waiter == nil && t.Header.Exhausted && !t.Tx.Deferred():
		return t.conflict("has failed since a step ran out of tries, and nothing was started: an operator can retry it, or free its key")
	case waiter == nil && t.isRerunTooEarly(first, o):
		return t.conflict("has been cancelled and has not ended, so nothing was started: start again after its end, or kill it first")
	}
	if first.Seed != o.Seed {
		t.warnOfJoin(waiter)
		t.rememberJoin(o)
	} else if waiter != nil {
		t.warnOfRestoredParent(first, waiter)
	}
	switch {
	case waiter == nil && t.Header.IsChild():
		t.Header.BecomeIndependent()
		return t.Store.Save()
	case waiter == nil:
		return nil
	}
	t.retrier().returnToParent(first, o)
	return t.addParent(waiter)
}

// sameRun reports whether the start o means the run that has begun with first.
func (s *service) sameRun(first, o record.Origin) bool {
	d := s.workflows[o.Workflow]
	return d != nil && first.Workflow == o.Workflow && first.VisibleTo(o.Caller) && d.sameArgs(first.Args, o.Args)
}

// addParent has a step get the outcome of the run.
func (t *turn) addParent(waiter *record.Parent) error {
	if t.Header.State.Ended() {
		run, _ := record.LoadSummary(t.Tx)
		if t.Header.State != record.Completed { // the waiter is not among its FormerParents
			t.retrier().tellOfRisk(*waiter)
		}
		t.retrier().answerParent(waiter, run.Ending)
		return t.Tx.Err()
	}
	if added := t.Header.AddParent(*waiter); !added {
		return refuseStart(t.Tx, waiter, ringcore.Errorf(ringcore.CodeRefused, "%d steps wait for the run %q already", record.MaxParents, t.Tx.Key()))
	}
	return t.Store.Save()
}

// warnOfJoin warns of a start by code that most likely wanted a new run.
func (t *turn) warnOfJoin(waiter *record.Parent) {
	const advice = "give each run a key of its own, for example with the date. After a retry, check whether the earlier run's work was undone"
	ended := t.Header.State.Ended()
	switch {
	case waiter == nil:
		if ended && t.Tx.Deferred() {
			t.Store.Notice(record.DoubtfulRun, "joined", "has ended, and is still kept, so a message or a timer has not started it again: %s", advice)
		}
	case ended, slices.ContainsFunc(t.Header.Parents, waiter.SameKey):
		t.Store.Notice(record.DoubtfulRun, "joined", "under the key %.200q was not started again for the run %.200q of service %s, which gets the outcome of the earlier start: %s",
			t.Tx.Key(), waiter.Key, waiter.Service, advice)
	}
}

// warnOfRestoredParent is for a start that a restore has brought back. The keys that this run has called may have gone
// back with the parent.
func (t *turn) warnOfRestoredParent(first record.Origin, waiter *record.Parent) {
	reachesOtherKey := func(s *record.Step) bool { return s.Kind == record.CallStep || s.Kind == record.ChildStep }
	restarted := first.Latest != nil // its earlier steps are unknown
	if restarted || slices.ContainsFunc(t.Store.LoadSteps(), reachesOtherKey) {
		t.Store.Notice(record.DoubtfulRun, "restored", "has stayed as it was when a restore set back its parent, the run %.200q of service %s, and does not repeat its calls: "+
			"check whether the restore has taken their effects back", waiter.Key, waiter.Service)
	}
}

// refuseStart tells the caller, or the step that waits.
func refuseStart(tx *ringcore.Tx, waiter *record.Parent, why error) error {
	if waiter == nil {
		return typed.Permanent(why)
	}
	event.AnswerStep(tx, waiter, nil, typed.ProblemOf(why))
	return tx.Err()
}

func (s *service) onChild(tx *ringcore.Tx, c event.ChildStart) (none, error) {
	if _, canceled, _ := record.EarlyCancels.Get(tx, c.Parent.Tag); canceled {
		tx.Map(record.EarlyCancelsMap).Delete([]byte(c.Parent.Tag))
		record.TakeWaitingStart(tx, c.Parent.Tag) // the run for which it waited may have been freed
		return none{}, tx.Err()
	}
	if c.Retry != nil {
		return none{}, s.retryChild(tx, &c)
	}
	return none{}, s.startChild(tx, &c)
}

// onAnswer stores the outcome of a step, also after the end of its run.
func (s *service) onAnswer(tx *ringcore.Tx, a typed.Answer[json.RawMessage]) (none, error) {
	t := s.open(tx)
	if t == nil {
		gone := s.newTurn(record.NewStore(tx, record.Header{Workflow: s.name}))
		gone.warnOfDropped(a.Problem)
		return none{}, tx.Err()
	}
	if tag, ok := strings.CutSuffix(a.Tag, riskySuffix); ok {
		return none{}, t.retrier().noteRiskyChild(record.ParseTag(tag))
	}
	at := record.ParseTag(a.Tag)
	if tx.Retried() {
		t.warnIfOvertaken(at.Run, at.Index)
	}
	if t.Header.State.Ended() || at.Run != t.Header.ID {
		t.warnOfDropped(a.Problem)
	}
	if at.Run != t.Header.ID {
		return none{}, nil
	}
	answered := t.Store.LoadStep(at.Index)
	if answered == nil || answered.Done() || t.Header.Tag(answered) != a.Tag { // a restore has set the run back, or the other key
		return none{}, tx.Err()
	}
	if answered.Kind == record.ChildStep && answered.Progress == record.StepCanceling && a.Problem == nil {
		t.Header.Course.NoteLateChild(at.Index)
	}
	answered.CountTries(t.Tasks().FailedTries(), a.Problem)
	t.Store.SettleAt(answered, t.Header.NextTime(tx), a.Value, a.Problem)
	tx.UseReserve()
	t.Header.Gathering.Count(answered)
	if !slices.Contains(t.Header.Waiting, at.Index) && !t.Header.Gathering.Postponed {
		t.warnIfUnnoticed(answered)
		return none{}, t.Store.Save()
	}
	t.Store.BytesWritten += len(a.Value)
	return none{}, t.advanceSoon()
}

func (s *service) onResume(tx *ringcore.Tx, _ none) (none, error) {
	switch t := s.open(tx); {
	case t == nil:
		s.remindOfSignals(tx)
	case t.Header.Closing:
		return none{}, t.closeSteps()
	case t.Header.Gathering.Postponed:
		tx.UseReserve() // like the answers that it stands for
		return none{}, t.advance()
	case !t.Header.State.Ended():
		return none{}, t.advance()
	}
	return none{}, tx.Err()
}

func (t *turn) setOverdueTimer(after time.Duration) {
	t.Store.WillHave(record.OverdueTimer)
	event.SetTimer(t.Tx, event.Overdue(t.service.name), after)
}

// overdueReminder is how often an overdue run renews its warning.
const overdueReminder = 5 * time.Minute

func (s *service) onOverdue(tx *ringcore.Tx, _ none) (none, error) {
	t := s.openRunning(tx)
	if t == nil {
		return none{}, tx.Err()
	}
	age := tx.Now().Sub(time.UnixMicro(t.Header.Started)).Round(time.Second)
	t.Store.Warn("run_overdue", overdueReminder, fmt.Sprintf("has not ended after %v", age))
	t.Header.MarkOverdue()
	t.MuteTrace()
	t.setOverdueTimer(overdueReminder)
	return none{}, t.Store.Save()
}
