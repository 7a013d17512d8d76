package messages

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

var errDelivering = wire.Errorf(wire.Busy, "messages cannot be restored while later ones are being delivered: "+
	"see ringcore cluster status for partitions that are unavailable")

// RestoreUnsent puts a message back into its outbox. It keeps its ID, and so its place among the others: those that
// still wait there, those sent since, and those that are restored before or after it.
func RestoreUnsent(store calls.Store, c *calls.Call) error {
	// A message that lands in or before a batch under way would change that batch's numbers.
	if MayHaveRun(store, c.Lane, c.ID) {
		return errDelivering
	}
	if _, waits := store.Tx.Get(c.RecordKey()); waits {
		return nil
	}
	if _, used := headOf(store, c.Lane); used {
		rewind(store, c.Lane, c.ID)
		store.Tx.Delete([]byte(hidden.RestoredKey))
	}
	store.ReserveID(c.ID)
	return store.Put(c)
}

// RestoreWaiting puts a message back among those of its pair, whose hour begins anew if none waits.
func RestoreWaiting(store calls.Store, c *calls.Call) error {
	p, waiting := pairOf(store, c)
	if waiting {
		c.Time = p.due
		if _, there := store.Tx.Get(c.RecordKey()); there {
			return nil
		}
	}
	store.ReserveID(c.ID)
	return wait(store, p, c)
}
