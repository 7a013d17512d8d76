package exact

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// This file is the host's part in an election after too many replicas have lost their logs. Package consensus has the
// rules, in its loss.go.

// MergeFunc durably merges the records of all other voters into this node's replica of a partition.
type MergeFunc func(context.Context, *service.Service, ring.Partition) error

// maxMerges is the most groups of a node that merge at once.
const maxMerges = 16

// recordMerge is the state of a replica's merge of the other voters' records.
type recordMerge struct {
	running bool
	after   time.Duration // the earliest time for the next attempt
	begun   bool          // one has begun since the group's start, so the records may be ahead of the log
}

// mergeRecords starts the merge that an election waits for, unless it is under way. mu is held.
func (g *group) mergeRecords(now time.Duration) {
	round, needs := g.core.NeedsMerge()
	if !needs || g.merge.running || now < g.merge.after {
		return
	}
	g.merge.begun = true
	g.merge.running = g.Tasks.Go(func() {
		err := g.set.merges.Acquire(g.Ctx, 1)
		if err == nil {
			err = g.set.Merge(g.Ctx, g.v.Service, g.v.ID.Partition)
			g.set.merges.Release(1)
		}
		if err != nil {
			g.Log.Debug("records not merged for an election", "service", g.v.Service.Name, "partition", g.v.ID.Partition, "err", err)
		}
		g.advance(func() {
			g.merge.running = false
			if err != nil {
				g.merge.after = g.uptime() + time.Second
				return
			}
			g.core.Merged(round)
			g.wantLeader(g.uptime())
		})
	})
}

// hidesMergedRecords reports whether entries of earlier terms are still unapplied after a merge. Requests must wait then:
// they read those entries first, and would miss a newer record that the merge has brought. mu is held.
func (g *group) hidesMergedRecords() bool {
	return g.merge.begun && g.core.Applied().Term < g.core.Hard().Term
}
