package workflow

import (
	"fmt"

	"github.com/ringcore/ringcore"
)

// retryChild is the turn of a child whose parent is retried.
func (s *service) retryChild(tx *ringcore.Tx, c *childStart) error {
	t := s.open(tx)
	if t == nil {
		if c.Retry.Afresh {
			c.Seed = derive(c.Seed, "afresh", c.Parent.Tag)
			c.Afresh = tx.Now().UnixMicro()
			return s.start(tx, c.origin(), &c.Parent)
		}
		return c.refuseRetry(tx, "it is no longer kept. Retry it afresh to take all its steps again")
	}
	first, _, _ := origins.Get(tx, originKey)
	if first.Seed != c.Seed && !s.sameRun(first, c.origin()) {
		return s.start(tx, c.origin(), &c.Parent) // it says why not
	}
	if t.header.State == Completed || !t.header.State.ended() {
		return t.addParent(&c.Parent)
	}
	t.takeBackCancel()
	plan := t.planRetry(*c.Retry)
	if plan.Action == refused {
		return c.refuseRetry(tx, plan.Reason)
	}
	t.header.Parents = []parent{c.Parent}
	return t.retry(plan, c.Retry.Afresh)
}

// refuseRetry fails the parent's step with a status of 500, so that the parent still counts as exhausted.
func (c *childStart) refuseRetry(tx *ringcore.Tx, why string) error {
	return refuseStart(tx, &c.Parent, fmt.Errorf("the child %q cannot go on: %s", tx.Key(), why))
}

// takeBackCancel lets a child go on that its parent's failure has cancelled, unless it has taken steps since.
func (t *turn) takeBackCancel() {
	h := &t.header
	if !h.CanceledByParent || h.Canceled == 0 || h.State == Killed {
		return
	}
	if h.CanceledAt != nil && loadStep(t.tx, h.CanceledAt.Taken) != nil {
		return
	}
	h.State = Failed
	h.Canceled = 0
	h.CanceledAt = nil
	h.CanceledByParent = false
	h.Cancels--
}

// outdatedBy reports whether the run is a child from before its parent started afresh, and o is the start that repeats it.
func (t *turn) outdatedBy(o origin) bool {
	if o.Afresh == 0 || !t.header.Child || !t.header.State.ended() || t.header.Closing {
		return false
	}
	first, _, _ := origins.Get(t.tx, originKey)
	sameParent := first.Parent == o.Parent || first.Parent == "" // release 4 does not record it
	return sameParent && first.Workflow == o.Workflow && first.Caller == o.Caller && first.Seed != o.Seed && first.Afresh < o.Afresh
}
