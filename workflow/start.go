package workflow

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/recovery"
)

// This file has the turn that starts a run, or joins the one that the key has.

// start begins a run, or joins or replaces the one that the key has. waiter is nil unless it is a child.
func (s *service) start(tx *ringcore.Tx, o record.Origin, waiter *record.Parent) error {
	if s.workflows[o.Workflow] == nil {
		return ringcore.Errorf(ringcore.CodeNotSupported, "there is no workflow %q here: its parent may be of another release", o.Workflow)
	}
	if why := s.checkStart(tx, &o); why != nil {
		return refuseStart(tx, waiter, why)
	}
	if o.Seed == "" {
		o.Seed = s.seedOfStart(tx, o.Workflow)
	}
	t := s.openUntraced(tx)
	switch to := s.runFor(tx, t, address{kind: startEvent, origin: &o, parent: waiter}); {
	case to == nextRun && (t == nil || t.Header.State.Ended()):
		return s.startNext(tx, t, o, waiter, nil)
	case to == nextRun && waiter == nil: // if it joined, the cancel would take it along, and its work would never be done
		return t.errStillStopping()
	case t.retrier().outdatedBy(o):
		t.JoinTrace()
		return t.repeatChild(o, waiter)
	}
	t.JoinTrace()
	return t.join(o, waiter)
}

func (t *turn) errStillStopping() error {
	return t.conflict("has been cancelled and has not ended, so nothing was started: start again after its end, or kill it first")
}

// seedOfStart returns the seed of a run that gets none from a parent.
func (s *service) seedOfStart(tx *ringcore.Tx, workflow string) string {
	return cmp.Or(s.schedules.Seed(tx, workflow), record.NewSeed(tx))
}

// checkStart returns why no run can begin with o under the key of tx; nil if one can.
func (s *service) checkStart(tx *ringcore.Tx, o *record.Origin) error {
	switch {
	case len(tx.Key()) == 0:
		return ringcore.Errorf(ringcore.CodeBadRequest, "a run needs a key, such as an order's number")
	case !utf8.Valid(tx.Key()): // children and listings get it as JSON
		return ringcore.Errorf(ringcore.CodeBadRequest, "the key %q is not UTF-8, as that of a run must be: write it in hex", tx.Key())
	case o.Caller != "" && s.schedules.Reserves(tx):
		return ringcore.Errorf(ringcore.CodeConflict, "the key %q is reserved for a schedule: choose another", tx.Key())
	case len(o.Args) > record.MaxValue:
		return ringcore.Errorf(ringcore.CodeTooLarge, "the arguments of %s have %d bytes, over %d: store them elsewhere", o.Workflow, len(o.Args), record.MaxValue)
	}
	return nil
}

// startNext begins the key's next run, in place of the ended one unless that is nil. first is the signal that comes with
// the start, if any.
func (s *service) startNext(tx *ringcore.Tx, ended *turn, o record.Origin, waiter *record.Parent, first *record.Signal) error {
	t, err := s.createNext(tx, ended, o, waiter)
	if t == nil {
		return err
	}
	if first != nil {
		if err := t.storeSignal(*first); err != nil {
			return err
		}
	}
	return t.launch(o, waiter)
}

// createNext returns the run that startNext launches. It returns nil if the start is refused, which the waiter has been told.
func (s *service) createNext(tx *ringcore.Tx, ended *turn, o record.Origin, waiter *record.Parent) (*turn, error) {
	if s.workflows[o.Workflow].timeout > 0 && tx.Capability(record.TimeoutCapability) == 0 {
		return nil, needsCapability("a workflow with a Timeout", record.TimeoutCapability)
	}
	var previousEnd int64
	var written int
	if ended != nil {
		if why := ended.refuseRerun(o, waiter); why != nil {
			return nil, refuseStart(tx, waiter, why)
		}
		if err := ended.prepareRerun(); err != nil {
			return nil, err
		}
		previousEnd = ended.makeWay()
		written = ended.Store.BytesWritten
	}
	t := s.newTurn(newRun(tx, o, previousEnd))
	t.create(o)
	t.Store.BytesWritten += written
	return t, nil
}

// repeatChild replaces a child from before its parent has started afresh. The child keeps its unread signals, except
// those that name the replaced run.
func (t *turn) repeatChild(o record.Origin, waiter *record.Parent) error {
	if risk := t.retrier().riskOfReplacing(o); risk != "" {
		return refuseRetry(t.Tx, waiter, "was not started afresh. "+risk+": check it, and retry or free it by its key")
	}
	replaced := t.load()
	failedChild := recovery.Of(replaced).LastFailedChild()
	if o.Bulk {
		recovery.Of(replaced).WarnOfUnusedUndos()
	}
	t.keepAsPast()
	t.Store.EndRequests()
	for _, name := range record.DropNamedSignals(t.Tx) {
		t.Store.Notice(record.StraySignal, name+" named",
			"has started afresh as another execution, and a signal %q that named the former one was dropped", name)
	}
	t.Tx.Cancel(event.Forget(t.service.name).Name)
	t.Tx.UnmarkRun()
	t.Store.Remove()
	again := t.service.newTurn(newRun(t.Tx, o, t.Header.PreviousEnd))
	again.create(o)
	again.Store.BytesWritten += t.Store.BytesWritten
	again.Header.Course.NoteFailedChild(failedChild)
	return again.launch(o, waiter)
}

// newRun returns the store of a run that begins now. previousEnd is as in its header.
func newRun(tx *ringcore.Tx, o record.Origin, previousEnd int64) record.Store {
	h := record.Header{ID: record.NewID(), Workflow: o.Workflow, State: record.Running, Started: tx.Now().UnixMicro()}
	h.Follow(previousEnd)
	return record.NewStore(tx, h)
}

// create gives a new run its records and its timers.
func (t *turn) create(o record.Origin) {
	t.Store.BytesWritten = len(o.Args)
	t.Store.Create(o)
	t.Store.BeginCourse(o.Seed)
	if record.HasSignals(t.Tx) {
		t.Store.WillHave(record.StoredSignals)
		t.Tx.Cancel(event.Resume(t.service.name).Name) // see remindOfSignals
	}
	d := t.service.workflows[o.Workflow]
	t.Header.SetStopOnCancel(d.stopOnCancel)
	if d.overdue > 0 {
		t.setOverdueTimer(d.overdue)
	}
	t.setDeadline()
}

// launch calls the function of a run that the command of the turn has asked for.
func (t *turn) launch(o record.Origin, waiter *record.Parent) error {
	tx, schedules := t.Tx, t.service.schedules
	t.Header.NoteRequest(tx)
	if t.service.dropsLateSignals(o.Workflow) {
		t.Header.NoteRequester(tx)
	}
	if waiter != nil {
		t.Header.RunFor(*waiter)
		t.Header.BecomeChild()
	}
	t.StartTrace(tx.Deferred() && schedules.Reserves(tx)) // else the runs of a schedule could share a trace
	schedules.Report(t.Run, nil)
	switch {
	case waiter != nil && record.OvertakenByCancel(tx, waiter.Tag):
		// The parent has had its answer, and may have compensated since. So the function must take no step.
		t.Header.RequestParentsCancel(tx)
		t.Header.Course.BeginUndoing(0)
		t.end(record.Canceled, nil, ErrCanceled)
		return t.saveAndGoOn()
	case record.OvertakenByCancel(tx, o.Workflow):
		t.Header.RequestCancel(tx)
	}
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
		return refuseStart(t.Tx, waiter, hasAnotherRun(t.Tx))
	case waiter == nil && t.Header.Exhausted && !t.Tx.Deferred():
		return t.conflict("has failed since a step ran out of tries, and nothing was started: an operator can retry it, or free its key")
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

func hasAnotherRun(tx *ringcore.Tx) error {
	return ringcore.Errorf(ringcore.CodeConflict, "the key %q has another run, and nothing was started: each run needs a key of its own", tx.Key())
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
	if added := t.Header.AddParent(*waiter, t.Header.LaterBy(t.Tx) > 0); !added {
		return refuseStart(t.Tx, waiter, ringcore.Errorf(ringcore.CodeRefused, "%d steps wait for the run %q already", record.MaxParents, t.Tx.Key()))
	}
	return t.Store.Save()
}

// warnOfJoin warns of a start by code that most likely wanted a new run.
func (t *turn) warnOfJoin(waiter *record.Parent) {
	const advice = "give each run a key of its own, for example with the date. After a retry, check whether the earlier run's work was undone"
	ended := t.Header.State.Ended()
	// A step from before the parent's Restart is gone, and the new one only takes its place.
	isTwin := func(p record.Parent) bool { return waiter.SameKey(p) && !waiter.Replaces(p) }
	switch {
	case waiter == nil:
		if ended && t.Tx.Deferred() {
			t.Store.Notice(record.DoubtfulRun, "joined", "has ended, and is still kept, so a message or a timer has not started it again: %s", advice)
		}
	case ended, slices.ContainsFunc(t.Header.Parents, isTwin):
		t.Store.Notice(record.DoubtfulRun, "joined", "under the key %.200q was not started again for the run %.200q of service %s, which gets the outcome of the earlier start: %s",
			t.Tx.Key(), waiter.Key, waiter.Service, advice)
	}
}

// warnOfRestoredParent warns if a restore has brought back the start of a run that has called other keys. Those keys may
// have been set back with the parent.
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
