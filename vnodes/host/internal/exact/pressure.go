package exact

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
)

// A leader accepts commands only as fast as a majority's disks can flush them; see writeRates in package slot. So a
// follower with a slower disk gets more entries than it can flush. The leader marks those with FlagBusy, and the
// follower treats them as bulk work, which has low priority and may be refused. After a refusal it gets only heartbeats
// for withholdTime.

const (
	spareLevel   = 0.5 // the level of a follower's write throttle (Valve) above which FlagBusy entries are bulk work
	withholdTime = 500 * time.Millisecond
	pressedSave  = 5 * time.Second // replaces slowSave, after which a save counts as hung, while flushes are behind
)

// laggards are the followers that have refused entries and have not caught up since, with the time of their last refusal.
type laggards map[ring.NodeID]time.Duration

// note records that a follower has refused entries with overload.
func (l *laggards) note(node ring.NodeID, now time.Duration) {
	if *l == nil {
		*l = make(laggards)
	}
	(*l)[node] = now
}

// Replication implements slot.Log. While writes are throttled it also sends heartbeats, or the followers would take a
// leader whose commands all wait for dead.
func (g *group) Replication() (r diskqueue.Replication) {
	g.advanceIf(func() bool {
		r.Leads = g.core.Leads()
		if !r.Leads || g.Valve.Open() {
			return false
		}
		now := g.uptime()
		r.Stalled = g.waiters.uncommittedSince(now-g.set.slowCommit(), g.view.commit)
		c := g.core.Config()
		for i, m := range c.Members[:c.Voters()] {
			_, refused := g.lagging[m.Node]
			r.Lagging[i] = refused || g.needsSnapshot(i)
		}
		recently := now - consensus.LeaseTime/2
		g.core.Confirm(recently)
		return g.core.Confirmed() < recently
	})
	return r
}

// needsSnapshot reports whether this leader has dropped entries that member i lacks. mu is held.
func (g *group) needsSnapshot(i int) bool {
	kept := g.core.Last().Index - g.core.Base().Index
	return i != g.core.Self() && g.core.Outran() && g.core.Follower(i).Lag > kept
}

// delivery says whether a leader sends entries to a follower as usual, marked as bulk work, or not at all.
type delivery uint8

const (
	asUsual delivery = iota
	asBulk
	withheld
)

// deliveryOf decides how e is sent to a node.
func (g *group) deliveryOf(to ring.NodeID, e *consensus.Request) delivery {
	if len(e.Entries) == 0 || g.Valve.Open() {
		return asUsual
	}
	share := g.Valve.ShareOf(string(to))
	g.mu.Lock()
	defer g.mu.Unlock()
	refusedAt, lags := g.lagging[to]
	switch {
	case share >= pressure.Unlimited, !g.commitsWithout(to, share):
		return asUsual
	case lags && g.uptime() < refusedAt+withholdTime:
		return withheld
	case lags, e.Index+uint64(len(e.Entries)) < e.Commit, !g.Valve.Pressed(), g.Config.Avoided(to):
		return asBulk
	}
	return asUsual
}

// commitsWithout reports whether the leader can commit without node, because it has a majority with followers that keep
// up better. share is the rate of writes that node's disk allows. mu is held.
func (g *group) commitsWithout(node ring.NodeID, share pressure.Rate) bool {
	if !g.core.Ready() || g.core.HandingOver() || g.uptime() < g.spare.after {
		return false
	}
	_, nodeLags := g.lagging[node]
	c, better := g.core.Config(), 1
	for i, m := range c.Members[:c.Voters()] {
		_, lags := g.lagging[m.Node]
		if i == g.core.Self() || m.Node == node || lags || g.core.Follower(i).Failing || !g.Config.Up(m.Node) {
			continue
		}
		if nodeLags || g.Valve.ShareOf(string(m.Node)) > share {
			better++
		}
	}
	stalled := g.uptime()-g.set.slowCommit() > g.waiters.stallsAt()
	return better >= ring.Majority(c.Voters()) && !stalled
}

// takeEntries reports whether this follower's disk can take the entries in r. It runs on the vnode's worker.
func (g *group) takeEntries(r *wire.Request) bool {
	if r.Flags&wire.FlagBusy != 0 && g.Valve.Level() > spareLevel {
		return g.Valve.TakeBulk(g.Valve.Share(), len(r.Effect))
	}
	if !g.Valve.Full() {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.unapplied.backlog < maxUncommitted // bound it here: a leader of an older release does not throttle itself
}

// answersLate reports whether the leader may be silent only because this follower's busy disk has delayed its answer.
// mu is held.
func (g *group) answersLate(now time.Duration) bool {
	leader := g.core.Leader()
	return g.Valve.Pressed() && now < g.savedAt+g.set.electionTime() && leader != consensus.None && g.Config.Up(g.core.Config().Members[leader].Node)
}
