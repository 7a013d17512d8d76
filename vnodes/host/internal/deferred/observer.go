package deferred

import (
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// observe has v's runner told of the calls that are written at v.
func (d *Part) observe(v *slot.Vnode) slot.Observer {
	if !v.Service.Plain || v.ID.Fallback != "" {
		return slot.Observer{}
	}
	return slot.Observer{
		Executed: func(writes []storage.Write) { d.notice(v, writes, true) },
		// Every replica learns of a call, so that it runs although its leader fails. That is after the append,
		// because the runner will look for the call in the store.
		AfterAppend: func(writes []storage.Write) { d.notice(v, writes, false) },
	}
}

// notice tells v's runner of the calls among writes. own says that a command has written them here, so that this
// replica leads.
func (d *Part) notice(v *slot.Vnode, writes []storage.Write, own bool) {
	if v.Passive() {
		return
	}
	for i := range writes {
		if l, t, ok := hidden.Waiting(writes[i].Key); ok && !writes[i].Record.Deleted() {
			d.noticeCall(v, l, t, writes[i].Record.Value, own)
		}
	}
	if !own && slices.ContainsFunc(writes, marksRestore) {
		d.Search(v)
	}
}

func marksRestore(w storage.Write) bool { return string(w.Key) == hidden.RestoredKey }

// noticeCall tells v's runner of a call in lane l, whose time there is t.
func (d *Part) noticeCall(v *slot.Vnode, l hidden.Lane, t uint64, value []byte, own bool) {
	claimed := l == hidden.Tasks && calls.ClaimOf(value).Token != 0
	d.tell(v, func(n *news) {
		if claimed {
			n.claimed = min(cmp.Or(n.claimed, t), t)
		} else {
			n.addCall(l, t)
		}
		n.leads = n.leads || own
	})
}
