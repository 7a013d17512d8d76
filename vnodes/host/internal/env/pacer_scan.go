package env

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes"
)

const (
	scanRecordBytes = 64                   // what looking at a record costs, besides its key and value
	scanTurnWork    = 2 * time.Millisecond // a longer stretch of a scan has waited for its reader
)

// Visit is the callback of a store's Ascend.
type Visit = func(key []byte, r vnodes.Record) bool

// Paced returns visit, for a scan of a whole slot that makes way for requests and other bulk work. Since visit may
// block, the scan holds the turn only to rest. Once ctx has ended it rests no more.
func (b *Pacer) Paced(ctx context.Context, visit Visit) Visit {
	seen, began := 0, time.Now()
	return func(key []byte, r vnodes.Record) bool {
		seen += len(key) + len(r.Value) + scanRecordBytes
		if seen >= bulkTurn {
			work := min(time.Since(began), scanTurnWork)
			if _, ok := b.Begin(ctx); ok {
				b.End(ctx, work/2)
			}
			seen, began = 0, time.Now()
		}
		return visit(key, r)
	}
}
