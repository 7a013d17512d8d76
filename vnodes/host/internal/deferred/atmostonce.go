package deferred

import (
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// A task with AtMostOnce commits its claim before its function starts. So whichever leader comes next finds either the
// outcome, or a record that shows a try. It then fails the task instead of running it. A try that has claimed its task and
// certainly not started removes the claim again.

// claim commits the claim of a try that is about to start, and returns the record. It fails if the record has changed since
// the task was picked. The claim may be committed even if ok is false.
func (t *taskTry) claim(token uint64, workerTimeout time.Duration, permit uint64) (_ calls.Call, ok bool) {
	claimed := make(chan calls.Call, 1) // the command may outlast RunOwn
	err := t.r.v.RunOwn(t.ctx, false, func(store calls.Store, _ calls.Leader) error {
		if !t.counts(store) || t.ctx.Err() != nil || t.r.v.Paused() || !t.r.v.May(admission.Timer) {
			return store.Tx.Err()
		}
		c, err := store.ClaimWithin(t.key, token, workerTimeout, permit)
		own := t.call
		own.Claim = c.Claim
		own.Error = c.Error
		select {
		case claimed <- own:
		default:
		}
		return err
	})
	if err != nil || len(claimed) == 0 {
		return calls.Call{}, false
	}
	return <-claimed, true
}
