package workflow

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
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
		t := s.toCancel(tx, s.openCaughtUp(tx), workflow)
		getsNoReply := tx.Deferred() && !tx.Memo().Asked
		nothingToStop := t == nil || t.Header.State == record.Completed
		switch {
		case tx.Err() != nil, getsNoReply && nothingToStop:
			return none{}, tx.Err()
		case t == nil:
			return none{}, typed.Permanent(noRun(tx))
		}
		return none{}, t.cancel()
	}
}

// toCancel returns t if that is the run which a cancel or a kill means; else nil. An empty workflow stands for any.
func (s *service) toCancel(tx *ringcore.Tx, t *turn, workflow string) *turn {
	to := s.runFor(tx, t, address{kind: cancelEvent, workflow: workflow})
	if to == presentRun {
		return t
	}
	if to == earlierRun && t.Header.LaterBy(tx) < record.ClockDoubt && !t.Header.State.Ended() {
		t.Store.Notice(record.DoubtfulRun, "early cancel", "has not taken a cancel that was sent just before its start. If that was meant for this run, cancel it again")
	}
	return nil
}

func (s *service) onCancel(tx *ringcore.Tx, _ none) (none, error) {
	tx.UseReserve()
	t := s.toCancel(tx, s.openCaughtUp(tx), "")
	if t == nil {
		return none{}, noRun(tx)
	}
	return none{}, t.cancel()
}

func (t *turn) cancel() error {
	if t.Header.NeedsNoCancel() {
		return t.withdraw()
	}
	if err := t.refuseCancel(); err != nil {
		return err
	}
	t.Header.RequestCancel(t.Tx)
	return t.advance()
}

// withdraw records a cancel or a kill that finds nothing to stop. Its sender relies on it, so a retry must know.
func (t *turn) withdraw() error {
	if t.Header.State == record.Completed || t.Header.Withdrawn {
		return nil
	}
	if t.Header.MayNeedChildren() {
		t.disownChildren(t.Store.LoadSteps())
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
	if s.runFor(tx, t, address{kind: parentsCancelEvent, parent: &p}) != presentRun {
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
