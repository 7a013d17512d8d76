package slot

import (
	"cmp"
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes"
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
	tx, ctx := &txn{v: v}, v.env.Ctx
	switch l := v.Log(); {
	case v.sole():
		v.awaitEarlierWrites()
		tx.latest = true
	case l == nil:
		return nil
	default:
		tx.log = new(View)
		if ctx = l.Leading(tx.log); ctx == nil {
			return nil
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	v.term, v.served = term{cancel, v.sole()}, true
	v.queries.lock()
	defer v.queries.unlock()
	v.inOwn.Store(true)
	defer v.inOwn.Store(false)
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

// endSoleTerm ends the term of a user's vnode whose slot has moved, is lost, or has got other replicas. Worker only.
func (v *Vnode) endSoleTerm() {
	if phase := v.Gate().Phase; v.term.sole && (!v.sole() || phase == Gone || phase == Lost) {
		v.term.end()
		v.MarkStale()
	}
}
