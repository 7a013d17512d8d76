package slot

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// The callers' queue is first in, first out, so those who fill it would have everybody's writes refused. A modest write
// therefore passes it: one that is much shorter than the usual ones. It never passes a write of its own key.
// Modest writes together get at most half of the rate, which the queue then lacks.

const modestDivisor = 8 // of the usual cost

// passQueue reports whether a caller's command that would have to wait may run now, and if so charges it. Worker only.
func (v *Vnode) passQueue(r *wire.Request, now time.Time) bool {
	cost := int(v.links.sizes.expected(r))
	modest := cost*modestDivisor <= v.rates.usualCost
	if !modest || v.rates.wouldBlock(r) || mayShareKey(r, v.waiting.queues[callerWrite]) {
		return false
	}
	rate := v.rates.allowed(r, v.Gate().Voting, new(Replication))
	return v.rates.modest.Take(cost, rate/2, now)
}

// mayShareKey reports whether r and a write of the queue may be for the same key.
func mayShareKey(r *wire.Request, queue []waitingWrite) bool {
	return slices.ContainsFunc(queue, func(w waitingWrite) bool {
		batch := (r.Call.Flags|w.r.Call.Flags)&wire.CallBatch != 0
		return batch || bytes.Equal(r.Call.Key, w.r.Call.Key)
	})
}
