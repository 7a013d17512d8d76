package exact

import "github.com/ringcore/ringcore/metadata/ring"

// A group normally elects no leader until its first request. That is a problem after an operator has removed a node by
// force. An election then needs either all remaining voters, or a majority of the voters from before the removal, and a
// replica counts among those only if it has ever known a leader. So an unused group elects its first leader as soon as
// any node is down, which is before an operator removes that node.

// manyVoters is the smallest group that needs such an early election. Removing one of three voters leaves two, and an
// election needs both in any case.
const manyVoters = 4

// needsFirstLeader reports whether the group has many voters, and this replica has never known a leader. mu is held.
func (g *group) needsFirstLeader() bool {
	return g.core.Hard().Settled == 0 && g.core.Config().Voters() >= manyVoters
}

// beginLargeGroups starts this node's replicas of the groups with at least manyVoters voters, so that they elect a
// leader.
func (gs *Groups) beginLargeGroups(r *ring.Ring) {
	for _, svc := range gs.Services {
		for p := range ring.Partition(r.Q()) {
			if len(svc.Voters(r, p)) >= manyVoters && gs.votesWithOthers(r, svc.Slot(p)) {
				gs.beginSoon(svc, p)
			}
		}
	}
}
