package exact

import (
	"math"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// Most of a tick is routine: it applies a batch of entries, and sends a batch to the spare follower, the one that commits
// do not wait for. That costs about as much for one entry as for ten. So when more than tickGroups groups are busy, each
// tick serves only a part of them, in rotation. A load that is spread over many partitions then gets batches as long as a
// load on few. A group with an election, a hand-over or a stalled commit is urgent, and is served by every tick.
//
// A rarer tick also finds more new entries, so more groups have a spare follower, and their commits wait for one certain
// follower instead of the faster one. A lone caller would only lose by that. A node that is crowded, with commits of
// several partitions under way at once, gains more from the saved messages, and rotates from fewer groups on.
const (
	busyTick   = 20 * time.Millisecond
	idleTick   = 200 * time.Millisecond // the interval for groups without work (see idle.go), and the longest for busy ones
	tickGroups = 64
	never      = time.Duration(math.MaxInt64) // a time that is never reached

	crowdedGroups     = 4  // with commits under way at one tick
	crowdedTickGroups = 16 // tickGroups of a crowded node
)

// needsTick reports whether the group has work to do. mu is held.
func (g *group) needsTick() bool {
	if g.holds || len(g.waiters) > 0 || g.inCalls.Load() {
		return true
	}
	if g.core.Self() == consensus.None {
		return false
	}
	if !g.core.Leads() {
		return g.view.commit > g.view.applied || g.core.NeedsSnapshot() || g.wantedUntil > g.heard && g.wantedUntil > g.uptime()
	}
	for i, m := range g.core.Config().Members {
		if i != g.core.Self() && g.core.Follower(i).Lag > 0 && g.Config.Up(m.Node) {
			return true
		}
	}
	return g.view.commit > g.view.applied || g.core.HandingOver()
}

// urgentAt returns the time from which a busy group must be served by every tick, or never if the rotation is enough.
// mu is held.
func (g *group) urgentAt(now time.Duration) time.Duration {
	switch {
	case g.holds, g.core.NeedsSnapshot(), g.wantedUntil > now:
		return 0
	case !g.core.Leads():
		return never
	case !g.core.Ready(), g.core.HandingOver(), g.core.Fitness != consensus.Fit:
		return 0
	}
	members := g.core.Config().Members
	for i := range members {
		if g.core.Follower(i).Failing && g.Config.Up(members[i].Node) {
			return 0
		}
	}
	return g.waiters.stallsAt()
}

// period is the time between two ticks of a busy group that is not urgent.
func (gs *Groups) period() time.Duration { return time.Duration(max(gs.stride.Load(), 1)) * busyTick }

// tickSoon adds g to the busy groups.
func (gs *Groups) tickSoon(g *group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	gs.busy = append(gs.busy, g)
	if len(gs.busy) == 1 {
		system.Wake(gs.woken)
	}
}

// runBusy ticks the groups that have work to do, until Close.
func (gs *Groups) runBusy() {
	for round := 0; ; round++ {
		select {
		case <-gs.woken:
		case <-gs.Ctx.Done():
		}
		if !system.Sleep(gs.Ctx, system.UntilTick(busyTick)) {
			return
		}
		gs.tick(gs.takeDue(round, gs.uptime()))
	}
}

// takeDue removes and returns the busy groups that are urgent, or that the rotation serves in this round.
func (gs *Groups) takeDue(round int, now time.Duration) (due []*group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	stride := min(1+(len(gs.busy)-1)/gs.groupsPerTick(now), int(idleTick/busyTick))
	gs.stride.Store(int64(stride))
	gs.busy = slices.DeleteFunc(gs.busy, func(g *group) bool {
		if stride > 1 && (round+g.stagger)%stride != 0 && now < time.Duration(g.urgent.Load()) {
			return false
		}
		g.busy.Store(false)
		due = append(due, g)
		return true
	})
	if len(gs.busy) > 0 {
		system.Wake(gs.woken)
	}
	return due
}

// groupsPerTick returns how many busy groups a tick serves, besides the urgent ones. mu is held.
func (gs *Groups) groupsPerTick(now time.Duration) int {
	committing := 0
	for _, g := range gs.busy {
		if time.Duration(g.urgent.Load()) != never {
			committing++
		}
	}
	if committing >= crowdedGroups {
		gs.crowdedUntil = now + idleTick // a single tick may fall between the commits
	}
	if now < gs.crowdedUntil {
		return crowdedTickGroups
	}
	return tickGroups
}

// tick ticks the groups in one batch, so that they share writes to the network and the disk.
func (gs *Groups) tick(batch []*group) {
	if cork := gs.Config.Cork; cork != nil && len(batch) > 1 {
		cork.Hold()
		defer cork.Release()
	}
	gs.counts.ticks.Add(int64(len(batch)))
	for _, g := range batch {
		g.tick()
	}
}
