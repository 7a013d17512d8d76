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

// A resize splits each partition into several, its children. The parent's log ends when all its replicas have applied
// all of it. Each child's log begins empty, but continues from the timestamp of the parent's last entry.

// AwaitApplied waits until each of this node's groups has applied its whole log, and, where this node leads, all
// followers have received it. The caller must have stopped commands.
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
	return g.core.Applied().Index == g.core.Last().Index || g.core.Self() == consensus.None // or the replica has moved away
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
	s.Calls = calls.clone() // a copy, because the children share s and each appends its own outcomes
	return gs.store.replace(svc, p, &s, time.Time{})
}
