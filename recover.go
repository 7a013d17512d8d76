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

// Recover lets a cluster change its ring again after it has lost the majority of its Raft voters for good. Call it with the
// data directory of a stopped node. All members and data stay. That node becomes the only voter of a new generation of the
// cluster's metadata, which the running nodes adopt when they hear of it. With commit false, Recover only checks and
// reports what it would do.
//
// It is refused while a majority of the voters still has Raft's log, counting this node and those that answer. Unless
// acceptLoss is set, it is also refused if another node, or the records in dir, know of newer metadata than dir holds. In
// that case, recover on the node that the error names, or on another.
func Recover(ctx context.Context, dir string, commit, acceptLoss bool) (Survey, error) {
	return node.Recover(ctx, node.Env{}, dir, commit, acceptLoss)
}
