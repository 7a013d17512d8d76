package deferred

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/operator"
)

// A follower with due calls leaves them to the leader that it knows. But that node may be up and no longer lead: it has
// come back without the service, or without the slot. An election of the follower's own could depose a leader that is
// merely idle. So it sends an empty command through the router, which starts an election only if there is no leader.
const (
	probeAfter   = 500 * time.Millisecond // time for the leader to run the calls, and for this replica to learn of it
	probeEvery   = 5 * time.Second
	probeTimeout = probeEvery / 2
)

// probeLeader sends the empty command, first after probeAfter and then at most every probeEvery. It is called whenever
// this follower leaves due calls to a known leader.
func (r *runner) probeLeader() {
	now := time.Now()
	if r.probeAt.IsZero() {
		r.probeAt = now.Add(r.Wait(probeAfter, 2*roundtrip.Call))
	}
	if now.Before(r.probeAt) {
		return
	}
	r.probeAt = now.Add(probeEvery)
	r.Tasks.Go(func() {
		ctx, cancel := context.WithTimeout(r.Ctx, r.Wait(probeTimeout, 2*roundtrip.Call))
		defer cancel()
		if _, err := r.Config.Command(ctx, r.v.Service.Name, operator.Probe(r.part.slots.Ring(), r.v.ID.Partition)); err != nil {
			r.Log.Debug("leader of deferred calls not reached", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", err)
		}
	})
}
