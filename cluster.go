package ringcore

import (
	"context"

	"github.com/ringcore/ringcore/admin"
)

// InitCluster creates a new cluster of the nodes in Config.Join. Open all of them with the same list, which includes each
// node itself, and call InitCluster once on any of them. It is refused unless all listed nodes answer and none belongs to a
// cluster. On a node that is a member already it does nothing, and concurrent calls create only one cluster.
//
// Leave the call to an operator, and do not make it at every start. If all data directories were ever missing, as when
// volumes are not mounted, the program would silently create an empty cluster.
func (n *Node) InitCluster(ctx context.Context) (admin.InitView, error) {
	return n.inner().InitCluster(ctx)
}

// Join makes the node a member of the cluster of the node whose Addr is seed. It returns when that cluster has committed
// the join; the node's share of the data arrives afterwards. The node must be the only member of its present cluster. If it
// holds data, Join is refused, unless discard allows that data to be lost.
//
// Once the other cluster has been asked, the node serves nothing until it has the answer. After a crash, it resumes the
// join.
func (n *Node) Join(ctx context.Context, seed string, discard bool) error {
	return n.inner().Join(ctx, seed, discard)
}

// StageJoin is like [Node.Join], but only adds the join to the other cluster's plan of staged changes. The node
// gets no data until that plan is committed. If the plan is cleared instead, the node returns to its former
// cluster, with its data.
func (n *Node) StageJoin(ctx context.Context, seed string, discard bool) error {
	return n.inner().StageJoin(ctx, seed, discard)
}

// Leave asks a member, by name or id, to hand off its partitions and leave. It returns when
// that is committed; the member stops once it holds nothing.
func (n *Node) Leave(ctx context.Context, node string) error { return n.inner().Leave(ctx, node) }

// Drain prepares this node to stop. Other nodes take over the partitions that it leads and the requests that it
// coordinates, and the node reports that it is not ready. It keeps its data and still serves as a replica. A call with on
// false ends the drain, and so does a restart.
//
// If no other replica can lead one of its partitions, Drain returns an error that says why, and the node keeps draining.
// Unlike the command "node drain", Drain does not refuse if stopping this node would leave the others without a majority,
// so check that yourself.
//
// A draining node starts no tasks. Drain waits until the running ones have finished, or the drain has lasted for
// Config.TaskGrace. Call it before Close, which interrupts them.
func (n *Node) Drain(ctx context.Context, on bool) error { return n.Admin().Drain(ctx, on) }

// Bucket returns the properties of a bucket, as this node knows them.
func (n *Node) Bucket(ctx context.Context, name string) (BucketProps, error) {
	return n.Admin().Bucket(ctx, name)
}

// SetBucket changes properties of a bucket for the whole cluster, and returns all of them. It
// waits up to two seconds for every live member to learn of the change.
func (n *Node) SetBucket(ctx context.Context, name string, change BucketChange) (BucketProps, error) {
	return n.Admin().SetBucket(ctx, name, change)
}

// Capability returns the version of a capability (a versioned feature) that the cluster uses. That is the newest
// version that all members support, including those that are down; for a Lasting capability, it is the version that
// the cluster has committed to. The result is 0 if a member lacks the capability, or the node belongs to no
// cluster. It is cheap enough to call for each request. Inside a handler, use the method of [Tx] instead.
func (n *Node) Capability(name string) int { return n.inner().Capability(name) }

// Admin offers programs what the HTTP API and the command line offer operators: members, ring,
// transfers and status; staged changes, plan and commit; readiness, events and metrics.
func (n *Node) Admin() admin.Node { return n.inner().Admin() }
