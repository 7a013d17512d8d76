package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// txn is the part of the host's side of a vnodes.Tx that all calls share. It is embedded in commandTx, queryTx and
// coverTx. Each of those implements bridge.Host, and only the first also bridge.Writer.
type txn struct {
	reader
	handle  bridge.Tx[vnodes.Record]
	visible visible
	handler handler
	trace   *wire.Trace // the span that it runs in; nil unless it is traced
}

// begin returns the Tx to pass to the user's vnode. host is the value that embeds t.
func (t *txn) begin(host bridge.Host[vnodes.Record], bucket string, key []byte) *vnodes.Tx {
	call := t.handle.Call()
	t.visible = visible{Host: host, v: t.v, call: call}
	*call = bridge.Call[vnodes.Record]{
		Host: &t.visible, Service: t.v.Service.Name, Partition: t.v.ID.Partition, Bucket: bucket, Key: key,
		Memo: bridge.Memo{Stateful: t.v.Service.Stateful},
	}
	return (*vnodes.Tx)(&t.handle)
}

// showAll sets tx up as a second Tx of t's call, which also reads hidden records. Its errors do not fail the user's Tx.
func (t *txn) showAll(tx *bridge.Tx[vnodes.Record]) *vnodes.Tx {
	*tx.Call() = *t.handle.Call()
	tx.Call().Host = t.visible.Host
	return (*vnodes.Tx)(tx)
}

// err is the first failure of the user's Tx.
func (t *txn) err() error {
	if t.abandoned() {
		return t.handler.failure
	}
	return t.handle.Call().Err
}

// owner is what the call is addressed to.
func (t *txn) owner() hidden.Owner {
	c := t.handle.Call()
	return hidden.Owner{Bucket: c.Bucket, Key: c.Key}
}

// checkHidden fails unless the service may write hidden records. what names them in the error.
func (t *txn) checkHidden(what string) error {
	switch {
	case !t.v.Service.Plain:
		return wire.Errorf(wire.Refused, "%s need an exact service, and the vnode of %s has Merge, Blind or Exact", what, t.v.Service.Name)
	case t.Capability(hidden.Capability) == 0:
		return wire.Errorf(wire.NotSupported, "%s need the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", what, hidden.Capability)
	}
	return nil
}

func (t *txn) Capability(name string) int {
	if t.v.env.Config.Capability == nil {
		return 0
	}
	return t.v.env.Config.Capability(name)
}

func (t *txn) DropsUnknownFields() bool {
	setting := t.v.env.Config.UnknownFields
	return setting != nil && setting(t.v.Service.Name) == unknownfields.Warn
}
