package messages

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// The messages for a removed service count as delivered. The dispatch that deletes a question among them also answers it.

var (
	errRemoved        = wire.Errorf(wire.Refused, "an operator has removed the question's service, and it has not run")
	errRemovedInDoubt = wire.Errorf(wire.Maybe, "an operator has removed the question's service, and it may have run before that")
)

// declineIfRemoved answers c, which the dispatch has deleted from its outbox, unless it has really been delivered.
func (d *Dispatch) declineIfRemoved(c *calls.Call) error {
	target, _ := c.Lane.Target()
	switch {
	case d.services.Runs(target):
		return nil
	case MayHaveRun(d.store, c.Lane, c.ID):
		return d.store.Decline(c, errRemovedInDoubt)
	}
	return d.store.Decline(c, errRemoved)
}

// isAbandoned reports whether an outbox is for a removed service, and has no message left after its head.
func (d *Dispatch) isAbandoned(l hidden.Lane, h head) bool {
	if target, _ := l.Target(); d.services.Runs(target) || !d.services.Removed(target) {
		return false
	}
	first, err := calls.First(d.store.Scan, l, h.id)
	return first == 0 && err == nil
}
