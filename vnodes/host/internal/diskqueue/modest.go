package diskqueue

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// The callers' queue is first in, first out, so those who fill it would have everybody's writes refused. A modest write
// therefore passes it: one that is much shorter than the usual ones. It never passes a write of its own key.
// Modest writes together get at most half of the rate, which the queue then lacks.

const modestDivisor = 8 // of the usual cost

// PassModest reports whether a caller's command that would have to wait may run now, and if so charges its cost.
func (w *Rates) PassModest(r *wire.Request, cost int, voting *consensus.Config, now time.Time) bool {
	modest := cost*modestDivisor <= w.usualCost
	if !modest || w.WouldBlock(r) {
		return false
	}
	return w.modest.Take(cost, w.allowed(r, voting, new(Replication))/2, now)
}

// MayShareKey reports whether r and a waiting write of a caller may be for the same key.
func (q *Queues) MayShareKey(r *wire.Request) bool {
	return slices.ContainsFunc(q.queues[Callers], func(w Write) bool {
		batch := (r.Call.Flags|w.Request.Call.Flags)&wire.CallBatch != 0
		return batch || bytes.Equal(r.Call.Key, w.Request.Call.Key)
	})
}
