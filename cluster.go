package ringcore

import (
	"context"

	"github.com/ringcore/ringcore/admin"
)

// InitCluster creates a new cluster of the nodes in Config.Join. Open all of them with the same list, which includes each
// node itself, and call InitCluster once on any of them. It is refused unless all listed nodes answer and none belongs to a
// cluster. On a node that is a member already it does nothing, and concurrent calls create only one cluster.
//
// Call InitCluster only when an operator asks for it, and not automatically at every start. Otherwise, if all data
// directories were ever missing, as when volumes are not mounted, the program would silently create an empty cluster.
func (n *Node) InitCluster(ctx context.Context) (admin.InitView, error) {
	return n.inner().InitCluster(ctx)
}

// Join makes this node a member of another cluster. seed is the Addr of any node of that cluster. Join returns when
// that cluster has committed the join; the node's share of the data arrives afterwards. The node must be the only
// member of its present cluster. If it holds data, Join is refused, unless discard is true, in which case that data is
// lost.
//
// From the moment that the node has asked to join until it gets the other cluster's answer, it serves no requests. If
// the node crashes in between, it resumes the join when it restarts.
func (n *Node) Join(ctx context.Context, seed string, discard bool) error {
	return n.inner().Join(ctx, seed, discard)
}

// StageJoin is like [Node.Join], but only adds the join to the other cluster's plan of staged changes. The node
// gets no data until that plan is committed. If the plan is cleared instead, the node returns to its former
// cluster, with its data.
func (n *Node) StageJoin(ctx context.Context, seed string, discard bool) error {
	return n.inner().StageJoin(ctx, seed, discard)
}

// Leave asks a member, by name or id, to hand off its partitions and leave. Leave returns as soon as the cluster has
// committed the request. The data moves afterwards, and the member stops once it has handed off all of it.
func (n *Node) Leave(ctx context.Context, node string) error { return n.inner().Leave(ctx, node) }

// Drain prepares this node to stop. Other nodes take over the partitions that it leads and the requests that it
// coordinates, and the node reports that it is not ready. It keeps its data and still serves as a replica. Pass true as
// on to begin the drain, and false to end it. A restart also ends it.
//
// If no other replica can lead one of its partitions, Drain returns an error that says why, and the node keeps draining.
// Unlike the command "node drain", Drain does not refuse if stopping this node would leave the others without a majority,
// so check that yourself.
//
// A draining node starts no tasks. Drain waits until the running ones have finished, or the drain has lasted for
// Config.TaskGrace. Call Drain before Close, because Close interrupts running tasks.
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
// version that all members support, including those that are down. A capability that is declared Lasting cannot be
// rolled back, so its result is the version that the cluster has permanently adopted. The result is 0 if a member lacks
// the capability, or the node belongs to no cluster. It is cheap enough to call for each request. Inside a handler,
// call tx.Capability instead.
func (n *Node) Capability(name string) int { return n.inner().Capability(name) }

// Admin offers programs what the HTTP API and the command line offer operators: members, ring,
// transfers and status; staged changes, plan and commit; readiness, events and metrics.
func (n *Node) Admin() admin.Node { return n.inner().Admin() }
