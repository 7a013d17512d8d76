package exact

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// A replica that has lost its log, as at each start of a node without a disk, asks all members for their terms and enters a
// higher one. That deposes a sound leader, whose vnode loses its memory. So if the service has WhileLeading, the replica first
// gets clearance: it has the leader's call resign, and keeps it so until a leader is elected in the new term.
//
// The question about the terms succeeds only if all members answer. So the replica seeks clearance only while all are up, and
// after ever longer pauses if that was in vain. With one of five replicas dead, the others' work would otherwise never go on.

const (
	clearanceGather = 50 * time.Millisecond // the groups that seek clearance within this time share one request
	clearancePoll   = 10 * time.Millisecond
)

var clearancePauses = system.Backoff{First: time.Second, Limit: 30 * time.Second}

// ResignFunc has the calls of WhileLeading within scope return on all members, and then calls act.
type ResignFunc func(ctx context.Context, scope resignation.Scope, patience time.Duration, act func() error) error

// clearance is the state of a group's request.
type clearance struct {
	state    clearanceState
	attempts int           // in a row that have not ended the loss
	after    time.Duration // the earliest time for the next
}

type clearanceState uint8

const (
	uncleared clearanceState = iota
	seeking
	cleared
)

// seekers are the groups whose request has not been sent yet.
type seekers struct {
	mu     sync.Mutex // in the lock order it comes after that of a group
	groups []*group
}

// isCleared reports whether the replica may campaign, as far as WhileLeading is concerned. If not, it seeks clearance when that is
// due. mu is held.
func (g *group) isCleared(now time.Duration) bool {
	members := g.core.Config().Members
	if g.core.Hard().Memory != consensus.Lost || g.v.Duty() == nil || len(members) < 2 {
		return true
	}
	c := &g.clearance
	if c.state == uncleared && now >= c.after && !slices.ContainsFunc(members, g.isAbsent) {
		c.state = seeking
		g.set.seekClearance(g)
	}
	return c.state == cleared
}

func (g *group) isAbsent(m ring.Replica) bool {
	return m.Node != g.Node && (!g.Config.Up(m.Node) || g.Config.Registry.Lacks(m.Node, g.v.Service.ID))
}

func (gs *Groups) seekClearance(g *group) {
	s := &gs.seekers
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups = append(s.groups, g)
	if len(s.groups) == 1 {
		gs.Tasks.Go(gs.clearSeekers)
	}
}

// clearSeekers makes one request for all groups that wait for one.
func (gs *Groups) clearSeekers() {
	system.Sleep(gs.Ctx, clearanceGather)
	gs.seekers.mu.Lock()
	groups := gs.seekers.groups
	gs.seekers.groups = nil
	gs.seekers.mu.Unlock()

	var scope resignation.Scope
	for _, g := range groups {
		scope.Partitions = append(scope.Partitions, g.v.ID.Partition)
	}
	_ = gs.AfterResigning(gs.Ctx, scope, gs.Tries.Grace(), func() error {
		gs.letRecover(groups)
		return nil
	})
}

// letRecover lets groups campaign until each follows a leader, or an election has had its time.
func (gs *Groups) letRecover(groups []*group) {
	for _, g := range groups {
		g.advance(func() {
			g.clearance.state = cleared
			g.campaign(g.uptime())
		})
	}
	ctx, cancel := context.WithTimeout(gs.Ctx, min(3*gs.leaderSilence(), resignation.Lease/2))
	defer cancel()
	for slices.ContainsFunc(groups, (*group).awaitsNewTerm) && ctx.Err() == nil {
		system.Sleep(ctx, clearancePoll)
	}
	for _, g := range groups {
		g.endClearance()
	}
}

// awaitsNewTerm reports whether the replica has yet to enter its new term, or to hear from a leader of that.
func (g *group) awaitsNewTerm() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	waits := g.core.Hard().Memory == consensus.Lost || g.core.Leader() == consensus.None
	return waits && g.core.Self() != consensus.None
}

func (g *group) endClearance() {
	g.mu.Lock()
	defer g.mu.Unlock()
	attempts := g.clearance.attempts
	g.clearance = clearance{}
	if g.core.Hard().Memory == consensus.Lost {
		g.clearance.attempts = attempts + 1
		g.clearance.after = g.uptime() + clearancePauses.Delay(attempts)
	}
}
