package host

import (
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// beginRejoin marks the slots that may have missed entries while the node was stopped. Only a leader
// can tell, so each of them asks for one.
func (gs *groups) beginRejoin() {
	if gs.cfg.Fresh {
		return
	}
	r := gs.slots.ring()
	for _, svc := range gs.services {
		for p := range r.Assignments {
			if id := svc.slot(ring.Partition(p)); gs.votesWithOthers(r, id) {
				gs.rejoining.Store(id, nil)
			}
		}
	}
}

// votesWithOthers reports whether this node is one of several voters of the slot's group.
func (gs *groups) votesWithOthers(r *ring.Ring, id vnodeID) bool {
	svc := gs.services[id.service]
	voters := established(r.Replicas(id.partition, svc.replicas(r)))
	return gs.usesLog(svc) && len(voters) > 1 && slices.ContainsFunc(voters, func(x ring.Replica) bool { return x.Node == gs.node })
}

// tickRejoin begins the groups of the marked slots, and unmarks those that are done.
func (gs *groups) tickRejoin(r *ring.Ring) {
	for key := range gs.rejoining.Range {
		if id, _ := key.(vnodeID); !gs.votesWithOthers(r, id) || gs.rejoin(id) {
			gs.rejoining.Delete(id)
		}
	}
}

// rejoin reports whether the slot has caught up, or waiting is of no use. Full and damaged disks
// have checks of their own.
func (gs *groups) rejoin(id vnodeID) (done bool) {
	v, err := gs.slots.open(gs.services[id.service], id.partition, 0)
	if err != nil || gs.faults.has(v.name) || gs.disk != nil && gs.disk.Full() {
		return true
	}
	g := v.group.Load()
	if g == nil {
		v.post(func(v *vnode) { v.joinGroup() })
		return false
	}
	g.mu.Lock()
	defer g.unlock()
	now := g.clock()
	switch {
	case g.core.Hard().Memory != consensus.Intact && g.core.Self() != consensus.None: // it campaigns by itself
	case g.caughtUp, g.core.Ready(), now > g.heard+discoveryTime:
		return true
	case g.view.leader == consensus.None, now > g.heard+leaderSilence:
		g.wantLeader(now)
	}
	return false
}

// behind returns the voting slots that lack their log, need a snapshot, or have not caught up since the start.
func (gs *groups) behind() map[vnodeID]bool {
	all, r := make(map[vnodeID]bool), gs.slots.ring()
	for key := range gs.rejoining.Range {
		id, _ := key.(vnodeID)
		all[id] = true
	}
	for _, g := range gs.all() {
		if s, member := g.status(); member && (s.Lost || s.Restoring) && gs.votesWithOthers(r, g.v.id) {
			all[g.v.id] = true
		}
	}
	return all
}

// catchesUp reports whether the slot is about to get what it has missed from a leader. It is false where that
// may never happen: for a lost log, or without a leader.
func (gs *groups) catchesUp(id vnodeID) bool {
	_, rejoins := gs.rejoining.Load(id)
	v := gs.services[id.service].vnodes[id.partition].Load()
	if v == nil || v.group.Load() == nil {
		return rejoins
	}
	return v.group.Load().catchesUp(rejoins)
}

func (g *group) catchesUp(rejoins bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return rejoins && g.core.Hard().Memory == consensus.Intact || g.core.NeedsSnapshot() && (g.fetch.running || g.clock() < g.heard+leaderSilence)
}

// followsLeader reports whether the slot's group has a leader that is up.
func (gs *groups) followsLeader(id vnodeID) bool {
	v := gs.services[id.service].vnodes[id.partition].Load()
	if v == nil {
		return false
	}
	s := v.groupStatus()
	return s != nil && s.Leader != "" && gs.cfg.Up(s.Leader)
}
