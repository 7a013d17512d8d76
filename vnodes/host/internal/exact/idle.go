package exact

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// Idle groups sleep: they get no ticks while a tick would do nothing. That is safe because every input of a tick wakes
// the group when it changes. The group's own state changes in advance, which wakes it. The state of the nodes is polled
// as conditions, and any change there wakes all groups.

// pace is how often a group is ticked while it is not busy.
type pace = int32

const (
	asleep pace = iota // never
	dozing             // once in dozeRounds idle ticks
	awake              // at every idle tick
)

const dozeRounds = 5

// runIdle ticks the groups that are not busy, and opens the slots whose logs need attention, until Close.
func (gs *Groups) runIdle() {
	var seen *ring.Ring
	var nodes []ring.NodeID
	var before conditions
	for round := 0; system.Sleep(gs.Ctx, system.UntilTick(idleTick)); round++ {
		if r := gs.slots.Ring(); r != seen {
			seen = r
			nodes = replicaNodes(r)
			gs.openUnfinished(r)
		}
		gs.tickRejoin(seen)
		now := gs.readConditions(nodes)
		if now.own != before.own || !slices.Equal(now.troubled, before.troubled) {
			for _, g := range gs.all() {
				g.wake()
			}
			if now.anyDown() {
				gs.beginLargeGroups(seen)
			}
		}
		before = now
		for _, v := range gs.slots.Stalled() {
			if g := groupOf(v); g != nil {
				g.wake()
			}
		}
		due := gs.idleDue(round)
		gs.tick(due)
		for _, g := range due {
			g.slowDown(len(now.troubled) > 0)
		}
	}
}

// idleDue lists the groups to tick in a round.
func (gs *Groups) idleDue(round int) (due []*group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for g := range gs.ticked {
		isDue := g.pace.Load() == awake || round%dozeRounds == 0
		if isDue && !g.busy.Load() {
			due = append(due, g)
		}
	}
	return due
}

func (g *group) wake() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.setPace(awake)
}

// setPace changes the pace, and keeps Groups.ticked in step. mu is held.
func (g *group) setPace(to pace) {
	if g.pace.Load() == to {
		return
	}
	g.pace.Store(to)
	g.set.mu.Lock()
	defer g.set.mu.Unlock()
	if to == asleep {
		delete(g.set.ticked, g)
	} else {
		g.set.ticked[g] = struct{}{}
	}
}

// slowDown sets the slowest pace that is enough for the group. troubled says that some node is down, half connected,
// slow or draining. No group sleeps then: a leader with subscribed queries must keep checking that it still leads, and
// a new subscription does not wake the group.
func (g *group) slowDown(troubled bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.stopped:
		g.setPace(asleep)
	case !g.settled(g.uptime()):
		g.setPace(awake)
	case troubled, g.hasLeftovers(), g.awaitsMember():
		g.setPace(dozing)
	default:
		g.setPace(asleep)
	}
}

// settled reports whether the group has nothing to save, apply or resend, and needs no election or hand-over. mu is
// held.
func (g *group) settled(now time.Duration) bool {
	switch {
	case g.needsTick(), g.saving > 0:
		return false
	case g.core.Self() == consensus.None:
		return true
	case g.core.Dirty(), g.core.Fitness != consensus.Fit:
		return false
	case !g.core.Leads():
		return !g.needsLeader() && now >= g.wantedUntil
	}
	for i, m := range g.core.Config().Members {
		if g.core.Follower(i).Failing && g.Config.Up(m.Node) {
			return false
		}
	}
	_, preferred := g.reachable()
	return g.core.Ready() && g.view.commit == g.core.Last().Index && preferred == 0
}

// hasLeftovers reports whether the group still keeps applied entries, or replies for retried commands, which later
// ticks must free. mu is held.
func (g *group) hasLeftovers() bool {
	return g.untidy || g.core.Base().Index < g.view.applied || g.missed.keys != nil || !g.calls.empty()
}

// awaitsMember reports whether this leader will have work when a member returns: catching it up, or handing the
// leadership back. It must then not sleep, because a short absence may fall between two polls of the conditions, and
// wake nobody. mu is held.
func (g *group) awaitsMember() bool {
	if !g.core.Leads() {
		return false
	}
	for i := range g.core.Config().Members {
		if f := g.core.Follower(i); i != g.core.Self() && (f.Failing || f.Lag > 0) {
			return true
		}
	}
	return g.place(g.core.Self()) > 0 || g.noRoom.inForce(g.uptime())
}

// conditions is the state of this node and its peers on which a group's tick depends.
type conditions struct {
	own      ownCondition
	troubled []nodeCondition // the nodes that are down, connected in only one direction, slow or draining
}

func (c conditions) anyDown() bool {
	return slices.ContainsFunc(c.troubled, func(n nodeCondition) bool { return n.down })
}

type ownCondition struct {
	draining, stopping, diskFull bool
	faultsFound                  int64
	order                        *leaders.Order
}

type nodeCondition struct {
	node                             ring.NodeID
	down, notMutual, oneWay, avoided bool
}

func (gs *Groups) readConditions(nodes []ring.NodeID) (c conditions) {
	c.own = ownCondition{gs.Config.Draining(), gs.stopping.Load(), gs.DiskFull(), gs.Faults.Found.Load(), gs.Config.LeaderOrder()}
	for _, node := range nodes {
		n := nodeCondition{node: node, avoided: gs.Config.Avoided(node)}
		if node != gs.Node {
			n.down = !gs.Config.Up(node)
			n.notMutual = !gs.Config.Mutual(node)
			n.oneWay = gs.Config.OneWay(node)
		}
		if n != (nodeCondition{node: node}) {
			c.troubled = append(c.troubled, n)
		}
	}
	return c
}

// replicaNodes lists the nodes that have a slot in r, sorted.
func replicaNodes(r *ring.Ring) (nodes []ring.NodeID) {
	for p := range r.Assignments {
		for _, x := range r.Assignments[p].Replicas {
			if i, found := slices.BinarySearch(nodes, x.Node); !found {
				nodes = slices.Insert(nodes, i, x.Node)
			}
		}
	}
	return nodes
}
