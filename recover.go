package ringcore

import (
	"context"

	"github.com/ringcore/ringcore/internal/node"
)

type (
	// Survey is what [Recover] found: the node's Name and Dir, the ClusterID, the Generation and Epoch (version numbers of
	// the cluster's metadata) with which the recovered cluster would continue, and the Members. See [node.Survey].
	Survey = node.Survey
	// Survivor is a member in a [Survey]: its Name and Addr, whether it is a Voter, whether it is this node (Self),
	// whether it Answers, and its Epoch. See [node.Survivor].
	Survivor = node.Survivor
)

// Recover repairs a cluster that has permanently lost the majority of its Raft voters, and so can no longer change its
// members or move partitions. Call it with the data directory of a stopped node. All members and data stay. That node
// becomes the only voter of a new generation of the cluster's metadata, which the running nodes adopt when they hear of
// it. With commit false, Recover only checks and reports what it would do.
//
// Recover refuses to run if it is not needed, that is, if a majority of the voters still have their Raft log. It counts
// this node and the voters that it can reach.
//
// Recover also refuses if the metadata in dir is out of date: if another node has newer metadata, or the records in dir
// were written under newer metadata. In that case, run Recover on the node that the error names, or on a different node
// if it names none. Set acceptLoss to recover from the outdated metadata anyway.
func Recover(ctx context.Context, dir string, commit, acceptLoss bool) (Survey, error) {
	return node.Recover(ctx, node.Env{}, dir, commit, acceptLoss)
}
