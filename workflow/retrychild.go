package workflow

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
)

// childFailure is the value beside the problem in a child's answer. Release 4 ignores such a value.
type childFailure struct {
	// Undecided says that the child has run out of tries, or has failed by its parent's cancel. Its function may have made
	// that look like a refusal.
	Undecided bool `json:"undecided,omitzero"`
	// Repeatable says that riskOfRepeating has found nothing.
	Repeatable bool `json:"repeatable,omitzero"`
	// Stopped says that somebody other than its parent has cancelled or killed it.
	Stopped bool `json:"stopped,omitzero"`
}

// undecidedValue is the older form of a childFailure.
const undecidedValue = `"undecided"`

func parseChildFailure(value []byte) (f childFailure) {
	if json.Unmarshal(value, &f) != nil {
		return childFailure{Undecided: string(value) == undecidedValue}
	}
	return f
}

// answerParent sends the outcome of a run that has ended.
func (t *turn) answerParent(p *parent, ended ending) {
	value := ended.Value
	repeatable := t.riskOfRepeating() == ""
	switch {
	case ended.Problem != nil:
		failedByCancel := t.header.State == Failed && t.header.CanceledByParent
		value = mustEncode(childFailure{Undecided: t.header.Exhausted || failedByCancel, Repeatable: repeatable, Stopped: t.header.stoppedByUser()})
	case !repeatable, !t.isOwnChildOf(p), t.load().hasIgnoredFailure():
		t.tellOfRisk(*p)
	}
	p.answer(t.tx, value, ended.Problem)
}

// retryChild is the turn of a child whose parent is retried.
func (s *service) retryChild(tx *ringcore.Tx, c *childStart) error {
	t := s.open(tx)
	if t == nil {
		if c.Retry.forced() {
			c.Seed = derive(c.Seed, "afresh", c.Parent.Tag)
			c.Afresh = tx.Now().UnixMicro()
			return s.start(tx, c.origin(), &c.Parent)
		}
		return c.Parent.refuseRetry(tx, "cannot go on: it is no longer kept. Retry the parent afresh by its key to take all the child's steps again")
	}
	first := t.loadOrigin()
	if first.Seed != c.Seed && !s.sameRun(first, c.origin()) {
		return s.start(tx, c.origin(), &c.Parent) // it says why not
	}
	if t.header.State == Completed && t.outdatedBy(c.origin()) { // its parent has undone its work
		c.Bulk = !c.Retry.forced()
		return s.start(tx, c.origin(), &c.Parent)
	}
	if t.header.State == Completed && t.header.CanceledByParent {
		if !c.Retry.forced() {
			return c.Parent.refuseRetry(tx, completedAfterCancel)
		}
		t.notice(doubtfulRun, "cancelled child", "has completed after its parent's cancel, and the retried parent has taken that result: check whether it has done its work")
	}
	t.returnToParent(first, c.origin())
	if t.header.State == Completed || !t.header.State.ended() {
		return t.addParent(&c.Parent)
	}
	c.Retry.uncanceled = t.takeBackCancel()
	c.Retry.byParent = true
	plan := t.planRetry(*c.Retry)
	if plan.Action == refused && !c.Retry.uncanceled && t.endedByDecision() {
		tx.Warn(c.Parent.refusalWarning(childError(tx, "cannot go on: "+plan.Reason)))
		return t.addParent(&c.Parent) // it gets the same answer again
	}
	if plan.Action == refused {
		return c.Parent.refuseRetry(tx, "cannot go on: "+plan.Reason)
	}
	if plan.Action == resumed && t.header.CanceledByParent {
		return c.Parent.refuseRetry(tx, failedAfterCancel)
	}
	if !first.hasParentOf(c.origin()) { // for the parent that has started it, this is like a retry by its own key
		t.header.RetriedAlone = t.header.isChild()
		t.header.Child = false
	}
	t.header.FormerParents = slices.DeleteFunc(t.header.FormerParents, c.Parent.sameKey)
	t.warnFormerParents()
	t.header.Parents = []parent{c.Parent}
	return t.retry(plan, *c.Retry)
}

// Why a child that has gone on after its parent's cancel does not take part in a retry.
const (
	completedAfterCancel = "has acted on its parent's cancel, and may have stopped early. Check it, and retry the parent afresh by its key. " +
		"To run the child again, free it first"
	failedAfterCancel = "has acted on its parent's cancel, and has failed in that. Retry it by its own key, so that it finishes, and then retry the parent again"
)

func (h *header) stoppedByUser() bool {
	return h.State == Killed || h.State == Canceled && !h.CanceledByParent
}

// endedByDecision reports whether a business refusal or a user has ended the run.
func (t *turn) endedByDecision() bool {
	h := &t.header
	return h.stoppedByUser() || !h.Exhausted && !h.CanceledByParent && !t.failedUnexpectedly()
}

// returnToParent makes a run that was retried by its own key a child again, if the start o is its parent's. From now on
// the parent may cancel or undo it, and must then repeat it when it starts afresh.
func (t *turn) returnToParent(first, o origin) {
	if !t.header.RetriedAlone || !first.hasParentOf(o) {
		return
	}
	t.header.RetriedAlone = false
	t.header.Child = true
	if first.Afresh < o.Afresh {
		first.Afresh = o.Afresh
		first.Bulk = o.Bulk
		t.setOrigin(first)
		t.bytesWritten += len(first.Args) + len(first.Latest)
	}
	t.tx.Fail(t.save())
}

func (o *origin) hasParentOf(other origin) bool {
	return o.Parent == other.Parent || o.Parent == "" // release 4 does not record it
}

// doubtOfChildren follows a replay. It names a child that the failure has cancelled, and whose result a retry would
// take for that of its whole work; "" if there is none.
func (w *Run) doubtOfChildren(cause *sighting) string {
	for _, i := range w.header.Course.LateChildren {
		givenUpEarlier := func(g sighting) bool { return g.step.index == i && (cause == nil || g.position < cause.position) }
		if i >= w.undo.From && !slices.ContainsFunc(w.sightings.all, givenUpEarlier) {
			return fmt.Sprintf("%v has completed after the failure cancelled it, and may have stopped early", w.steps[i])
		}
	}
	return ""
}

// refuseRetry fails the parent's step with a status of 500, so that the parent still counts as exhausted. It also warns,
// since the parent may ignore the error.
func (p *parent) refuseRetry(tx *ringcore.Tx, what string) error {
	why := childError(tx, what)
	tx.Warn(p.refusalWarning(why))
	return refuseStart(tx, p, why)
}

func childError(tx *ringcore.Tx, what string) error {
	return fmt.Errorf("the child %.200q %s", tx.Key(), what)
}

func (p *parent) refusalWarning(why error) ringcore.Warning {
	return ringcore.Warning{Kind: doubtfulRun, Subject: "refused child", Text: fmt.Sprintf("in a retry of the run %.200q, %v", p.Key, why)}
}

// takeBackCancel lets a child go on that its parent's failure has cancelled, unless it has taken steps since.
func (t *turn) takeBackCancel() (done bool) {
	h := &t.header
	if !h.CanceledByParent || h.Canceled == 0 || h.State == Killed {
		return false
	}
	if t.stepAfterCancel() != nil {
		return false
	}
	h.State = Failed
	h.Canceled = 0
	h.CanceledAt = nil
	h.CanceledByParent = false
	h.Cancels--
	return true
}

// outdatedBy reports whether the run is a child from before its parent started afresh, and o is the start that repeats it.
func (t *turn) outdatedBy(o origin) bool {
	if o.Afresh == 0 || !t.header.Child || !t.header.State.ended() || t.header.Closing {
		return false
	}
	first := t.loadOrigin()
	return first.hasParentOf(o) && first.Workflow == o.Workflow && first.Caller == o.Caller && first.Seed != o.Seed && first.Afresh < o.Afresh
}

// isOwnChildOf is false if p has only joined the run. Once that is no longer kept, p would start it again.
func (t *turn) isOwnChildOf(p *parent) bool {
	o := t.loadOrigin()
	return t.header.isChild() && o.hasParentOf(origin{Parent: derive(p.Service, p.Key)})
}

func (w *Run) hasIgnoredFailure() bool { return slices.ContainsFunc(w.steps, w.unfinished) }
