package workflow

import (
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// maxCancels bounds the waits that a header lists as cancelled.
const maxCancels = 500

// onCancelOf returns the handler of a workflow's CancelCommand.
//
// A cancel that finds no run is not tried again or parked, since usually no run will come. The key remembers it instead,
// in case it has overtaken its start: see record.RememberCancel.
func (s *service) onCancelOf(workflow string) func(*ringcore.Tx, none) (none, error) {
	return func(tx *ringcore.Tx, _ none) (none, error) {
		tx.UseReserve()
		record.RememberCancel(tx, workflow)
		t := s.openToCancel(tx, workflow)
		getsNoReply := tx.Deferred() && !tx.Memo().Asked
		nothingToStop := t == nil || t.Header.State == record.Completed
		switch {
		case tx.Err() != nil, getsNoReply && nothingToStop:
			return none{}, tx.Err()
		case t == nil:
			return none{}, typed.Permanent(noRun(tx))
		}
		return s.onCancel(tx, none{})
	}
}

// openToCancel returns the run of the workflow that a cancel means; nil if the key has none, or only a later one.
func (s *service) openToCancel(tx *ringcore.Tx, workflow string) *turn {
	run, found := record.LoadSummary(tx)
	if !found || run.Workflow != workflow || !run.VisibleTo(tx.Caller()) {
		return nil
	}
	t := s.openUntraced(tx)
	if t == nil {
		return nil
	}
	later := t.Header.LaterBy(tx)
	if later == 0 {
		return t
	}
	if later < record.ClockDoubt && !t.Header.State.Ended() {
		t.Store.Notice(record.DoubtfulRun, "early cancel", "has not taken a cancel that was sent just before its start. If that was meant for this run, cancel it again")
	}
	return nil
}

func (s *service) onCancel(tx *ringcore.Tx, _ none) (none, error) {
	tx.UseReserve()
	t := s.openCaughtUp(tx)
	switch {
	case t == nil:
		return none{}, noRun(tx)
	case t.Header.NeedsNoCancel():
		return none{}, t.withdraw()
	}
	if err := t.refuseCancel(); err != nil {
		return none{}, err
	}
	t.Header.RequestCancel(t.Tx)
	return none{}, t.advance()
}

// withdraw records a cancel or a kill that finds nothing to stop. Its sender relies on it, so a retry must know.
func (t *turn) withdraw() error {
	if t.Header.State == record.Completed || t.Header.Withdrawn {
		return nil
	}
	t.Header.Withdraw()
	t.retrier().warnFormerParents()
	return t.Store.Save()
}

// refuseCancel returns why a run that needs a cancel cannot take it; nil if it can.
func (t *turn) refuseCancel() error {
	var why string
	switch h := t.Header; {
	case h.State == record.Completed:
		why = "it has gone on after an earlier cancel, and has completed"
	case h.CancelPending():
		why = "an earlier cancel will end its next wait. Wait for that, or kill it"
	case h.Canceled != 0 && h.Course.Format < record.Format2, len(h.Course.CanceledBefore) == maxCancels:
		why = "it has gone on after a cancel, and its journal cannot take another. Kill it"
	default:
		return nil
	}
	return typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "the run %q takes no cancel: %s", t.Tx.Key(), why))
}

// onCancelChild cancels a run for a step that waits for it. If others wait too, or a caller has started it,
// only that step ends.
func (s *service) onCancelChild(tx *ringcore.Tx, p record.Parent) (none, error) {
	tx.UseReserve()
	t := s.openCaughtUp(tx)
	if t == nil { // the start was dropped, is parked, or waits for a release with its workflow
		answerUnstartedChild(tx, &p)
		return none{}, record.EarlyCancels.Put(tx, p.Tag, none{})
	}
	if !slices.Contains(t.Header.Parents, p) {
		return none{}, t.cancelNextChild(p)
	}
	if t.Header.Child && len(t.Header.Parents) == 1 {
		t.cancelForParent()
		return none{}, t.advance()
	}
	t.Header.RemoveParent(p)
	event.AnswerStep(tx, &p, nil, typed.ProblemOf(ErrCanceled))
	return none{}, t.Store.Save()
}

// answerUnstartedChild ends a parent's step that was cancelled before its child began.
func answerUnstartedChild(tx *ringcore.Tx, p *record.Parent) {
	event.AnswerStep(tx, p, record.MustEncode(record.ChildFailure{Repeatable: true}), typed.ProblemOf(ErrCanceled))
}

// takeEarlyCancel gives a new run the cancel that has overtaken its start, if one has. waiter is nil unless it is a child.
func (t *turn) takeEarlyCancel(waiter *record.Parent) {
	switch {
	case record.OvertakenByCancel(t.Tx, t.Header.Workflow):
		t.Header.RequestCancel(t.Tx)
	case waiter != nil && record.OvertakenByCancel(t.Tx, waiter.Tag):
		t.Header.RequestParentsCancel(t.Tx)
	}
}

// cancelForParent may leave the run as it is. Either way, the parent waits for its end.
func (t *turn) cancelForParent() {
	if t.Header.NeedsNoCancel() || t.refuseCancel() != nil {
		return
	}
	if t.cleansUp() {
		t.Store.Notice(record.DoubtfulRun, "clean-up", "is acting on an earlier cancel, so its parent waits and has not cancelled it. If it does not end, cancel it again")
		return
	}
	t.Header.RequestParentsCancel(t.Tx)
}

// cleansUp reports whether the function has heeded a cancel, and waits for work that it has begun since.
func (t *turn) cleansUp() bool {
	if t.Header.CanceledAt == nil {
		return false
	}
	r := t.load().DryRun()
	_, _ = r.Execute() // only where it stops matters
	return r.CleansUp()
}

func (s *service) onKill(tx *ringcore.Tx, _ none) (none, error) {
	tx.UseReserve()
	t := s.open(tx)
	switch {
	case t == nil && record.HasSignals(tx):
		record.ClearMap(tx, record.SignalsMap)
		tx.Cancel(event.Resume(s.name).Name)
		return none{}, tx.Err()
	case t == nil:
		return none{}, noRun(tx)
	case t.Header.State.Ended():
		return none{}, t.withdraw()
	}
	t.end(record.Killed, nil, ErrKilled)
	return none{}, t.closeSteps()
}

// closeSteps cancels the open steps of a run that was killed, over as many turns as that takes.
func (t *turn) closeSteps() error {
	steps := t.Store.LoadSteps()
	replay.Canceler{Run: t.Run}.CancelAll(steps, record.TaskStep, record.EachStep, record.ChildStep, record.TimerStep, record.SignalStep, record.FirstStep)
	t.pump().CancelTriesNow(steps)
	if t.Store.Full() && slices.ContainsFunc(steps, mayNeedClosing) {
		t.Header.KeepClosing()
		event.SetTimer(t.Tx, event.Resume(t.service.name), 0)
	} else {
		t.Header.FinishClosing()
	}
	return t.Store.Save()
}

// mayNeedClosing reports whether a later turn may have more to cancel of s.
func mayNeedClosing(s *record.Step) bool {
	if s.Kind == record.EachStep {
		return !s.Done()
	}
	return s.Progress == record.StepOpen && s.Kind != record.CallStep
}
