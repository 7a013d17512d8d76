package storage

import "sync/atomic"

// newestTx is the highest transaction id seen in an open database. If a meta page is damaged
// while it is open, bbolt falls back to the older one, whose stale data must not be served.
type newestTx struct{ id atomic.Int64 }

// seen returns the id to pass to check. Call it before beginning the transaction.
func (n *newestTx) seen() int64 { return n.id.Load() }

// check reports, wrapping ErrCorrupt, a database whose newest transaction is id
// although a newer one was seen before.
func (n *newestTx) check(id int, seen int64) error {
	if int64(id) < seen {
		return corruptBolt("a meta page is damaged: transaction %d came after %d", id, seen)
	}
	n.raise(int64(id))
	return nil
}

// raise notes that id was seen.
func (n *newestTx) raise(id int64) {
	for {
		have := n.id.Load()
		if id <= have || n.id.CompareAndSwap(have, id) {
			return
		}
	}
}
