package workflow

import (
	"fmt"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/recovery"
)

// answerParent sends the outcome of a run that has ended.
func (rt retrier) answerParent(p *record.Parent, ended record.Ending) {
	value := ended.Value
	repeatable := recovery.Of(rt.turn.load()).RiskOfRepeating() == ""
	switch {
	case ended.Problem != nil:
		failedByCancel := rt.Header.State == record.Failed && rt.Header.CanceledByParent
		failure := record.ChildFailure{Undecided: rt.Header.Exhausted || failedByCancel, Repeatable: repeatable, Stopped: rt.Header.StoppedByUser()}
		value = record.MustEncode(failureAnswer{ChildFailure: failure, Child: rt.turn.keptFor(p)})
	case !repeatable, !rt.isOwnChildOf(p), recovery.Of(rt.turn.load()).HasIgnoredFailure():
		rt.tellOfRisk(*p)
	}
	event.AnswerStep(rt.Tx, p, value, ended.Problem)
}

// retryChild is the turn of a child whose parent is retried.
func (s *service) retryChild(tx *ringcore.Tx, c *event.ChildStart) error {
	t := s.open(tx)
	if t == nil {
		if c.Retry.Forced() {
			c.Seed = record.Derive(c.Seed, "afresh", c.Parent.Tag)
			c.Afresh = tx.Now().UnixMicro()
			return s.start(tx, c.Origin(), &c.Parent)
		}
		return refuseRetry(tx, &c.Parent, "cannot go on: it is no longer kept. Check what it has done, and finish its work by hand")
	}
	first := t.Store.LoadOrigin()
	if first.Seed != c.Seed && !s.sameRun(first, c.Origin()) {
		o := c.Origin()
		if s.runFor(tx, t, address{kind: startEvent, origin: &o, parent: &c.Parent}) == nextRun { // a retry is no new start: it would repeat the steps of a child that is gone
			return t.join(c.Origin(), &c.Parent)
		}
		return s.start(tx, c.Origin(), &c.Parent) // it says why not
	}
	if t.Header.State == record.Completed && t.retrier().outdatedBy(c.Origin()) { // its parent has undone its work
		c.Bulk = !c.Retry.Forced()
		return s.start(tx, c.Origin(), &c.Parent)
	}
	if t.Header.State == record.Completed && t.Header.CanceledByParent {
		if !c.Retry.Forced() {
			return refuseRetry(tx, &c.Parent, completedAfterCancel)
		}
		t.Store.Notice(record.DoubtfulRun, "cancelled child", "has completed after its parent's cancel, and the retried parent has taken that result: check whether it has done its work")
	}
	t.retrier().returnToParent(first, c.Origin())
	if t.Header.State == record.Completed || !t.Header.State.Ended() {
		return t.addParent(&c.Parent)
	}
	c.Retry.Uncanceled = t.retrier().takeBackCancel()
	c.Retry.ByParent = true
	plan := t.retrier().planRetry(*c.Retry)
	if plan.Action == recovery.Refused && !c.Retry.Uncanceled && t.retrier().endedByDecision() {
		tx.Warn(refusalWarning(&c.Parent, childError(tx, "cannot go on: "+plan.Reason)))
		return t.addParent(&c.Parent) // it gets the same answer again
	}
	if plan.Action == recovery.Refused {
		return refuseRetry(tx, &c.Parent, "cannot go on: "+plan.Reason)
	}
	if plan.Action == recovery.Resumed && t.Header.CanceledByParent {
		return refuseRetry(tx, &c.Parent, failedAfterCancel)
	}
	if !first.HasParentOf(c.Origin()) { // for the parent that has started it, this is like a retry by its own key
		t.Header.RetryAlone()
	}
	t.Header.RunFor(c.Parent)
	t.retrier().warnFormerParents()
	return t.retrier().retry(plan, *c.Retry)
}

// Why a child that has gone on after its parent's cancel does not take part in a retry.
const (
	completedAfterCancel = "has acted on its parent's cancel, and may have stopped early. Check it, and finish its work by hand"
	failedAfterCancel    = "has acted on its parent's cancel, and has failed in that. Retry it by its own key, so that it finishes, and then retry the parent again"
)

// endedByDecision reports whether a business refusal or a user has ended the run.
func (rt retrier) endedByDecision() bool {
	h := rt.Header
	return h.StoppedByUser() || !h.Exhausted && !h.CanceledByParent && !rt.Store.FailedUnexpectedly()
}

// returnToParent makes a run that was retried by its own key a child again, if the start o is its parent's. From now on
// the parent may cancel or undo it, and must then repeat it when it starts afresh.
func (rt retrier) returnToParent(first, o record.Origin) {
	if !rt.Header.RetriedAlone || !first.HasParentOf(o) {
		return
	}
	rt.Header.BecomeChild()
	if first.Afresh < o.Afresh {
		first.Afresh = o.Afresh
		first.Bulk = o.Bulk
		rt.turn.dismissResident() // it has the former origin
		rt.Store.SetOrigin(first)
		rt.Store.BytesWritten += len(first.Args) + len(first.Latest)
	}
	rt.Tx.Fail(rt.Store.Save())
}

// refuseRetry fails the parent's step with a status of 500, so that the parent still counts as exhausted. It also warns,
// since the parent may ignore the error.
func refuseRetry(tx *ringcore.Tx, p *record.Parent, what string) error {
	why := childError(tx, what)
	tx.Warn(refusalWarning(p, why))
	return refuseStart(tx, p, why)
}

func childError(tx *ringcore.Tx, what string) error {
	return fmt.Errorf("the child %.200q %s", tx.Key(), what)
}

func refusalWarning(p *record.Parent, why error) ringcore.Warning {
	return ringcore.Warning{Kind: record.DoubtfulRun, Subject: "refused child", Text: fmt.Sprintf("in a retry of the run %.200q, %v", p.Key, why)}
}

// takeBackCancel lets a child go on that its parent's failure has cancelled, unless it has taken steps since.
func (rt retrier) takeBackCancel() (done bool) {
	h := rt.Header
	if !h.CanceledByParent || h.Canceled == 0 || h.State == record.Killed {
		return false
	}
	if rt.Store.StepAfterCancel() != nil {
		return false
	}
	h.TakeBackCancel()
	return true
}

// outdatedBy reports whether the run is a child from before its parent started afresh, and o is the start that repeats it.
func (rt retrier) outdatedBy(o record.Origin) bool {
	if o.Afresh == 0 || !rt.Header.Child || !rt.Header.State.Ended() || rt.Header.Closing {
		return false
	}
	first := rt.Store.LoadOrigin()
	return first.HasParentOf(o) && first.Workflow == o.Workflow && first.Caller == o.Caller && first.Seed != o.Seed && first.Afresh < o.Afresh
}

// isOwnChildOf is false if p has only joined the run. Once that is no longer kept, p would start it again.
func (rt retrier) isOwnChildOf(p *record.Parent) bool {
	o := rt.Store.LoadOrigin()
	return rt.Header.IsChild() && o.HasParentOf(record.Origin{Parent: record.Derive(p.Service, p.Key)})
}
