package exact

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// A resize ends a partition's log when all its replicas have applied all of it. The logs of its children begin empty,
// at the time of its last entry.

// AwaitApplied returns when all groups have applied their logs, and all followers of those that lead here have them.
// It is for a time when no command runs.
func (gs *Groups) AwaitApplied(ctx context.Context) error {
	for open := gs.all(); ; {
		rest := open[:0]
		for _, g := range open {
			if !g.allApplied() {
				g.workSoon()
				rest = append(rest, g)
			}
		}
		open = rest
		if len(open) == 0 {
			return nil
		}
		if v := open[0].v; !system.Sleep(ctx, 2*time.Millisecond) {
			return fmt.Errorf("the log of partition %d of service %s is not applied by all its replicas", v.ID.Partition, v.Service.Name)
		}
	}
}

func (g *group) allApplied() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range g.core.Config().Members {
		if g.core.Leads() && i != g.core.Self() && g.core.Follower(i).Lag > 0 {
			return false
		}
	}
	return g.core.Applied().Index == g.core.Last().Index || g.core.Self() == consensus.None // its slot has moved
}

// Successor returns the state that the logs of v's children begin with. Its Applied.Time is the same on all replicas
// that have the same writes, because each entry with writes is later than the one before.
func Successor(v *slot.Vnode) (s journal.LogState, intact bool) {
	g := groupOf(v)
	if g == nil {
		return s, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s.Applied.Time = g.core.Applied().Time
	s.Calls = g.calls.clone()
	return s, g.core.Hard().Memory == consensus.Intact
}

// Inherit durably stores the result of Successor for a slot that has not begun.
func (gs *Groups) Inherit(svc *service.Service, p ring.Partition, s journal.LogState) error {
	calls := recentCalls(s.Calls)
	s.Calls = calls.clone() // each child adds to its own
	return gs.store.replace(svc, p, &s, time.Time{})
}
