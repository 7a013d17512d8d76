package slot

import (
	"cmp"
	"context"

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

// lead calls the Lead of the user's vnode, if that is due and this replica leads. Worker only.
func (v *Vnode) lead() error {
	if !v.unled.Load() {
		return nil
	}
	tx := &txn{v: v}
	ctx := v.env.Ctx
	switch l := v.Log(); {
	case v.sole():
		v.awaitEarlierWrites()
		tx.latest = true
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
	_, err := tx.contain(contain.Call{Kind: contain.Hook, Body: []byte("Lead")}, v.User(), func(user vnodes.Vnode, tx *vnodes.Tx, _ []byte) ([]byte, error) {
		return nil, user.(vnodes.Leader).Lead(ctx, tx)
	})
	if err = cmp.Or(tx.err(), err); err != nil {
		v.term.end()
		v.MarkStale()
		return wire.Errorf(wire.Unavailable, "Lead of service %s failed in partition %d: %v", v.Service.Name, v.ID.Partition, err)
	}
	v.unled.Store(false)
	return nil
}

// endSoleTerm ends the term of a user's vnode that has led as the only replica. Worker only.
func (v *Vnode) endSoleTerm() {
	if v.term.sole {
		v.term.end()
		v.MarkStale()
	}
}
