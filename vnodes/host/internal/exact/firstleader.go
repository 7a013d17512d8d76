package exact

import "github.com/ringcore/ringcore/metadata/ring"

// After a forced removal, a majority of the former voters may elect a leader while another voter is down. A replica
// counts as a former voter only if it has known a leader. So a group that no request has reached yet elects its first
// one as soon as a node is down, which is before an operator removes that node.

// manyVoters is the least number for which that matters. Of three voters a removal leaves two, and both are needed.
const manyVoters = 4

// needsFirstLeader reports whether the group has many voters, and this replica has never known a leader. mu is held.
func (g *group) needsFirstLeader() bool {
	return g.core.Hard().Settled == 0 && g.core.Config().Voters() >= manyVoters
}

// beginLargeGroups begins the groups in which this node is one of many voters.
func (gs *Groups) beginLargeGroups(r *ring.Ring) {
	for _, svc := range gs.Services {
		for p := range ring.Partition(r.Q()) {
			if len(svc.Voters(r, p)) >= manyVoters && gs.votesWithOthers(r, svc.Slot(p)) {
				gs.beginSoon(svc, p)
			}
		}
	}
}
