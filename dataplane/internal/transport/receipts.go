package transport

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/outbox"
)

// receiptAfter is how long bytes may arrive on a connection without anything going back.
const receiptAfter = 100 * time.Millisecond

// receipts is the state by which a connection's reader sends them; see outbox.ReceiptID.
type receipts struct {
	wanted bool
	writes uint64    // Outbox.Writes at the last read
	since  time.Time // the first read after the last write
}

// confirmArrival follows each read, and sends a receipt if one is due.
func (c *conn) confirmArrival(now time.Time) {
	if !c.receipts.wanted {
		return
	}
	r, writes := &c.receipts, c.out.Writes()
	switch {
	case writes != r.writes, r.since.IsZero():
		r.writes = writes
		r.since = now
	case now.Sub(r.since) >= receiptAfter:
		r.writes++ // the receipt's own
		r.since = now
		h := wire.Header{Kind: wire.KindReply, Op: wire.OpPing, ID: outbox.ReceiptID, Cluster: c.server.check, Epoch: c.server.cfg.Epoch()}
		if c.callerUnreachable() {
			h.Flags = wire.FlagUnreached
		}
		_ = c.out.Offer(&h, nil, false) // a full queue has other signs of life
	}
}
