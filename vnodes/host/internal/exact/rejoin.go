package exact

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// oneWayPatience is how long after a restart a replica waits for a leader that is running but cannot connect to this
// node. DNS caches may still have this node's former address.
const oneWayPatience = time.Minute

// beginRejoin marks as rejoining this node's replicas (slots) that may have missed entries while it was stopped. Only a
// leader knows whether they have, so each of them will look for its leader, or start an election.
func (gs *Groups) beginRejoin() {
	if gs.Config.Fresh {
		return
	}
	r := gs.slots.Ring()
	for _, svc := range gs.Services {
		for p := range r.Assignments {
			if id := svc.Slot(ring.Partition(p)); gs.votesWithOthers(r, id) {
				gs.rejoining.Store(id, nil)
			}
		}
	}
}

// votesWithOthers reports whether this node is one of several voters of the slot's group.
func (gs *Groups) votesWithOthers(r *ring.Ring, id service.VnodeID) bool {
	svc := gs.Services[id.Service]
	voters := svc.Voters(r, id.Partition)
	return UsesLog(gs.Env, svc) && len(voters) > 1 && slices.ContainsFunc(voters, func(x ring.Replica) bool { return x.Node == gs.Node })
}

// tickRejoin starts the groups of the rejoining slots, and unmarks those that have caught up or need not wait any
// longer.
func (gs *Groups) tickRejoin(r *ring.Ring) {
	for _, id := range gs.RejoiningSlots() {
		if !gs.votesWithOthers(r, id) || gs.rejoin(r, id) {
			gs.rejoining.Delete(id)
		}
	}
}

// rejoin has a rejoining slot look for its leader. It returns true once the slot has caught up, or waiting is useless.
// That includes a full or damaged disk, which other health checks report.
func (gs *Groups) rejoin(r *ring.Ring, id service.VnodeID) (done bool) {
	v, err := gs.slots.Open(gs.Services[id.Service], id.Partition, 0)
	if err != nil || gs.Faults.Has(v.Store.Name) || gs.DiskFull() {
		return true
	}
	g := groupOf(v)
	if g == nil {
		v.Post(func(v slot.Turn) { v.JoinLog() })
		return false
	}
	oneWay := slices.ContainsFunc(gs.Services[id.Service].Voters(r, id.Partition), func(x ring.Replica) bool { return gs.Config.OneWay(x.Node) })
	g.advance(func() {
		now := g.uptime()
		if oneWay && now < oneWayPatience {
			g.sawOneWay = now
		}
		switch {
		case g.core.Hard().Memory != consensus.Intact && g.core.Self() != consensus.None: // a lost log: tickFollower campaigns
		case g.caughtUp, g.core.Ready(), now > max(g.heard, g.sawOneWay)+env.DiscoveryTime:
			done = true
		case g.view.leader == consensus.None, now > g.heard+gs.leaderSilence():
			g.wantLeader(now)
		}
	})
	return done
}

// RejoiningSlots lists the slots that have not caught up since the start.
func (gs *Groups) RejoiningSlots() (all []service.VnodeID) {
	for key := range gs.rejoining.Range {
		id, _ := key.(service.VnodeID)
		all = append(all, id)
	}
	return all
}

// Behind returns the voting slots that lack their log, need a snapshot, or have not caught up since the start.
func (gs *Groups) Behind() map[service.VnodeID]bool {
	all, r := make(map[service.VnodeID]bool), gs.slots.Ring()
	for _, id := range gs.RejoiningSlots() {
		all[id] = true
	}
	for _, g := range gs.all() {
		if s, member := g.status(); member && (s.Lost || s.Restoring) && gs.votesWithOthers(r, g.v.ID) {
			all[g.v.ID] = true
		}
	}
	return all
}

// CatchesUp reports whether the slot is about to get what it has missed from a leader. It is false where that
// may never happen: for a lost log, or without a leader.
func (gs *Groups) CatchesUp(id service.VnodeID) bool {
	_, rejoins := gs.rejoining.Load(id)
	if g := groupOf(gs.slots.Get(gs.Services[id.Service], id.Partition)); g != nil {
		return g.catchesUp(rejoins)
	}
	return rejoins
}

func (g *group) catchesUp(rejoins bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return rejoins && g.core.Hard().Memory == consensus.Intact || g.core.NeedsSnapshot() && (g.fetch.running || g.uptime() < g.heard+g.set.leaderSilence())
}

// FollowsLeader reports whether the slot's group has a leader that is up.
func (gs *Groups) FollowsLeader(id service.VnodeID) bool {
	s := StatusOf(gs.slots.Get(gs.Services[id.Service], id.Partition))
	return s != nil && s.Leader != "" && gs.Config.Up(s.Leader)
}
