package exact

import (
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// finish queues the reply to a request that has run in term, until it is safe to send. If data is not nil, it proposes
// that as an entry with the timestamp t. Without data it proposes an empty entry if t is later than the log's last
// timestamp, since the reply depends on t having passed.
func (g *group) finish(v slot.Turn, w waiter, term, t uint64, data []byte) {
	var change unsaved
	leads := false
	g.advanceIf(func() bool {
		leads = g.core.Leads() && g.core.Hard().Term == term
		if !leads {
			return true
		}
		g.enqueue(&w, t, data)
		if w.logged && len(data) <= slot.PromptSize && !v.RunsSlowCalls() && g.gather() {
			g.index(w.index, g.core.After(w.index-1))
			return false
		}
		g.takeUnsaved(&change, false)
		return true
	})
	if !leads {
		g.Fail(w.r, wire.NotLeader, "")
		return
	}
	g.write(v, &change, nil, nil)
	g.applyIfMany(v)
}

// enqueue is the part of finish that needs the lock: it proposes the entry, asks a majority to confirm the leadership
// if a read has no lease, and adds the waiter. mu is held.
func (g *group) enqueue(w *waiter, t uint64, data []byte) {
	if last := g.core.Last(); data != nil || t > last.Time {
		w.index = g.core.Propose(max(t, last.Time), data)
	} else if t > 0 {
		w.index = last.Index
	}
	w.logged = data != nil
	if w.logged {
		w.at = g.uptime()
	} else {
		w.at = g.set.leaseClock(time.Now())
	}
	if !w.logged && !g.set.leased(g.core.Confirmed(), w.at) {
		g.set.counts.leaseMisses.Add(1)
		g.core.Confirm(w.at)
	}
	if w.exceedsMajority(g.core.Config().Voters()) {
		g.needAll()
	}
	g.waiters.add(w)
}

// takeDue moves the waiters that can be answered to due. mu is held.
func (g *group) takeDue(due []waiter) []waiter {
	if len(g.waiters) == 0 || !g.core.Leads() || g.core.Hard().Term != g.view.leading {
		return due
	}
	return g.waiters.takeCommitted(due, g.core.Commit().Index, g.answerable)
}

// answerable reports whether a waiter whose entries are committed can be answered. mu is held.
func (g *group) answerable(w *waiter) bool {
	if !w.logged {
		ok := g.set.leased(g.core.Confirmed(), w.at)
		if !ok {
			g.core.Confirm(w.at)
		}
		return ok
	}
	voters := g.core.Config().Voters()
	need := w.r.Call.Copies(voters)
	if need <= ring.Majority(voters) || w.code != wire.OK {
		return true
	}
	stored, why := g.core.Copies(w.index), g.lacksRoom(need, idleTick)
	if up, _ := g.reachable(); stored < need && up >= need && why == "" && !slot.Late(w.r) {
		return false
	}
	if stored < need {
		w.code = wire.QuorumNotMet
		w.reply = fmt.Appendf(nil, "w=%d not met: reached %d of %d (%d slots)%s", need, stored, need, voters, why)
	}
	return true
}

// proposals holds back the new entries of leaders while a connection's requests are being read. The
// commands for one partition then share a message to each follower and a write to the log.
type proposals struct {
	mu     sync.Mutex
	groups []*group
}

// gather postpones sending and saving the entry just proposed, until the requests that were read from a connection
// together have been handled. It returns false if no such batch is in progress. mu is held.
func (g *group) gather() bool {
	if g.gathering {
		return true
	}
	p := &g.set.proposals
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.groups) == 0 {
		if g.Config.Cork == nil || g.Config.Off.Has(fastpath.ProposalBatches) || !g.Config.Cork.Keep(g.set.sendGathered) {
			return false
		}
	}
	p.groups = append(p.groups, g)
	g.gathering = true
	return true
}

// sendGathered sends and saves the entries that were held back.
func (gs *Groups) sendGathered() {
	p := &gs.proposals
	p.mu.Lock()
	batch := p.groups
	p.groups = make([]*group, 0, len(batch))
	p.mu.Unlock()
	gs.Config.Cork.Hold()
	defer gs.Config.Cork.Release()
	for _, g := range batch {
		saved := g.v.WritesPromptly() && g.v.TryTurn(g.save)
		if !saved {
			g.workSoon()
		}
	}
}
