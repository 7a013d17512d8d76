package slot

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
)

// term is the time during which the user's vnode leads. The zero value is none.
type term struct {
	cancel context.CancelFunc // ends the context of Lead
	sole   bool               // it leads as the only replica; else the log ends the context too
}

func (t *term) end() {
	if t.cancel != nil {
		t.cancel()
	}
	*t = term{}
}

// lead calls the Lead of the user's vnode, if that is due and this replica leads.
func (v Turn) lead() error {
	if !v.unled.Load() {
		return nil
	}
	tx := v.newQueryTx(fromDurable)
	ctx := v.env.Ctx
	switch l := v.Log(); {
	case v.sole():
		v.awaitEarlierWrites()
		tx.source = fromLatest
	case l == nil:
		return nil
	default:
		tx.log = new(overlay.View)
		ctx = l.Leading(tx.log)
		if ctx == nil {
			return nil
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	v.term = term{cancel: cancel, sole: v.sole()}
	v.served = true
	by := v.answerer.Load()
	by.queries.Lock()
	defer by.queries.Unlock()
	v.inbox.Progress.BeginOwn()
	defer v.inbox.Progress.EndOwn()
	tx.user("", nil)
	began := time.Now()
	_, err := tx.contain(&contain.Call{Kind: contain.Hook, Body: []byte("Lead")}, v.User(), func(user vnodes.Vnode, tx *vnodes.Tx, _ []byte) ([]byte, error) {
		return nil, user.(vnodes.Leader).Lead(ctx, tx)
	})
	err = cmp.Or(tx.err(), err)
	if interrupted := err != nil && ctx.Err() != nil; !interrupted { // the end of a term is no fault of Lead
		v.noteLead(err, time.Since(began))
	}
	if err != nil {
		v.term.end()
		v.MarkStale(Loss{Cause: FunctionFailed, Err: err})
		return wire.Errorf(wire.Unavailable, "Lead of service %s failed in partition %d: %v", v.Service.Name, v.ID.Partition, err)
	}
	v.unled.Store(false)
	return nil
}

// Led reports whether the user's vnode is up to date, and has had its Lead.
func (v *Vnode) Led() bool { return !v.stale.Load() && !v.unled.Load() }

// warnOfOpened tells the status why the slot is lost.
func (v *Vnode) warnOfOpened(err error) {
	if v.env.Ctx.Err() != nil {
		return
	}
	name := v.env.Config.Name
	v.env.Warnings.Raise(v.Service.Name, nil, vnodes.Warning{
		Kind: "opened_failed", Subject: name,
		Text: fmt.Sprintf("New or Opened of partition %d has failed on %s, so only other replicas can serve it: "+
			"mend the cause, and restart %[2]s: %v", v.ID.Partition, name, err),
	})
}

// ceaseToLead interrupts WhileLeading, and ends the term of a user's vnode that has led as the only replica.
func (v Turn) ceaseToLead(loss Loss) {
	if duty := v.Duty(); duty != nil {
		duty.LeadChanged(loss)
	}
	if v.term.sole {
		v.term.end()
		v.MarkStale(loss)
	}
}
