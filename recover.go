package ringcore

import (
	"context"

	"github.com/ringcore/ringcore/internal/node"
)

type (
	// Survey is what [Recover] found: the node's Name and Dir, the ClusterID, the Generation and Epoch that it would
	// continue with, and the Members. See [node.Survey].
	Survey = node.Survey
	// Survivor is a member in a [Survey]: its Name and Addr, whether it is a Voter, whether it is this node (Self),
	// whether it Answers, and its Epoch. See [node.Survivor].
	Survivor = node.Survivor
)

// Recover rebuilds a cluster that has lost the majority of its raft voters, from the stopped
// node in dir. All members and data stay; this node becomes the only voter of the next
// generation, and running nodes follow when they hear of it. With commit false nothing changes.
//
// It is refused while a majority of the voters answers. Unless acceptLoss is set, it is also
// refused if another node, or the records in dir, know of newer metadata than dir holds.
func Recover(ctx context.Context, dir string, commit, acceptLoss bool) (Survey, error) {
	return node.Recover(ctx, node.Env{}, dir, commit, acceptLoss)
}
