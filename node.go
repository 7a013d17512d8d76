package ringcore

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Node is a running member of a cluster. Its methods are safe for concurrent use.
type Node node.Handle

func (n *Node) inner() *node.Node { return (*node.Handle)(n).Node() }

// Info is a node's Name, ID and addresses: Addr, GossipAddr, HTTPAddr and RESPAddr. The last
// two are empty if they are off. See [node.Info].
type Info = node.Info

// Open starts a node in cfg.Dir. If the directory holds the data of an earlier run, the node returns to its cluster. A
// new node creates a cluster of its own or, with cfg.Join, joins one in the background; see [Node.Ready].
//
// By default it listens on four ports of 127.0.0.1: 7400 for nodes and Go clients, 7401 for gossip, 7402 for the HTTP API and
// 7403 for Redis clients. Set Config.HTTPAddr and Config.RESPAddr to "off" to close the last two. Open handles no signals: call
// [Node.Shutdown] when the program stops. docs/services/embed.md shows a whole program.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	n, err := node.Open(ctx, node.Config(cfg))
	if err != nil {
		return nil, err
	}
	return (*Node)(n.Handle()), nil
}

// Info tells how to reach the node.
func (n *Node) Info() Info { return n.inner().Info() }

// Ready waits until the node can serve requests: it has joined its cluster, and reaches a majority of the nodes. If all of
// the program's own services are leaderless, it does not wait for a majority. Ready fails when ctx ends, the join is
// refused, or the node stops.
//
// When you restart a whole cluster, open all nodes before you wait for one, since the first cannot become ready alone.
func (n *Node) Ready(ctx context.Context) error { return n.inner().AwaitServing(ctx) }

// Done is closed when the node has stopped: after Close, a leave, or a failure.
func (n *Node) Done() <-chan struct{} { return n.inner().Done() }

// Err returns the failure that has stopped the node. It is nil after an orderly Close or leave.
func (n *Node) Err() error { return n.inner().Err() }

// Shutdown stops the node gracefully, together with the program's HTTP servers that use it. Servers that are nil are
// skipped. In this order, it
//
//   - reports that the node is not ready, and hands the partitions that it leads over to other nodes, if they can take
//     them;
//   - waits for running tasks and calls of WhileLeading, up to Config.TaskGrace, and for the rest of Config.ShutdownDelay;
//   - shuts the servers down, which lets their requests finish;
//   - if requests are still open after three seconds, ends the subscriptions that they may be waiting for: [Node.Follow], a
//     workflow's Result and a watcher of keys return [ErrClosed];
//   - lets WhileLeading resign on other nodes, if their partitions have no majority without this one, again for up to
//     Config.TaskGrace;
//   - closes the node.
//
// The order is different if no other node can take over, as in a cluster of one node, because open requests may be
// waiting for tasks that only this node can run. In that case Shutdown begins by shutting the servers down. The node
// keeps starting tasks for up to two more seconds, and only then does Shutdown wait for the running tasks. With either
// order, the log says what Shutdown is waiting for.
//
// If ctx has a deadline, Shutdown reserves the last quarter of the time for the servers, so that a long task cannot use
// it all up. For example, with a deadline in 40 seconds, the servers begin to shut down after 30 seconds at the latest.
// Tasks that are still running then may continue during the remaining 10 seconds.
//
// With Config.LeaveOnStop, Shutdown first shuts the servers down, within half of ctx's time, and then leaves the cluster. If
// that fails, it stops the node as above, and returns the reason.
//
// When ctx ends, Shutdown stops waiting and closes everything. So do not pass the context that a stop signal has
// cancelled. Shutdown returns an error if it had to interrupt tasks or requests, if a call of WhileLeading has returned
// another error than its context's while it resigned, or if the node had already stopped because of a failure.
func (n *Node) Shutdown(ctx context.Context, servers ...*http.Server) error {
	return n.inner().Shutdown(ctx, servers)
}

// Close stops the node, after Config.ShutdownDelay, and waits for its goroutines. Its data stays.
// It interrupts running tasks, which are then tried again, and calls of WhileLeading; [Node.Shutdown] lets them finish.
// After a [Node.Drain], it gives WhileLeading 3 seconds to resign on other nodes whose partitions need this one.
func (n *Node) Close() error {
	n.inner().AwaitWithdrawal()
	return n.inner().Close()
}

// KV returns the key/value service; nil with Config.WithoutKV.
func (n *Node) KV() *kv.KV { return n.inner().KV() }

// Command runs a command on the node that serves the partition of call.Key, which need not be this node. It returns the
// reply once the writes are durable on a majority of the key's replicas, or on as many as the call asks for. If ctx has
// no deadline, it times out after 5 s, or later if the nodes are far apart.
//
// Errors wrap an [Error], and ctx's error if ctx has ended. After [ErrMaybe], [ErrDeadline] and [ErrQuorum] the command may
// have run, so repeat it only if running twice does no harm. Setting call.ID does not make a repeat safe; an idempotency
// key does (typed.Command.Once).
func (n *Node) Command(ctx context.Context, service string, call Call) ([]byte, error) {
	return n.inner().Command(ctx, service, call)
}

// Query runs a query on a node that serves the partition of call.Key, and returns the reply.
func (n *Node) Query(ctx context.Context, service string, call Call) ([]byte, error) {
	return n.inner().Query(ctx, service, call)
}

// Commands runs many commands concurrently, in no particular order, more cheaply than separate calls of Command. The
// function passed as each is invoked once per call, in the order of the calls, with what Command would have returned.
// There may be any number of calls: a few hundred run at a time. If ctx has no deadline, no call is started after a
// minute.
func (n *Node) Commands(ctx context.Context, service string, calls []Call, each func(i int, reply []byte, err error)) {
	n.inner().Commands(ctx, service, calls, each)
}

// Queries is [Node.Commands] for queries.
func (n *Node) Queries(ctx context.Context, service string, calls []Call, each func(i int, reply []byte, err error)) {
	n.inner().Queries(ctx, service, calls, each)
}

// Cover runs a coverage query: it sends body to every partition of a service, and passes the items that they return
// to emit. emit is called from one goroutine at a time, and its item is valid only during the call. If the
// service's Cover method fails, Cover returns that error. The result lists the partitions that could not be read.
func (n *Node) Cover(ctx context.Context, service string, body []byte, opts CoverOptions, emit func(CoverItem) error) (CoverResult, error) {
	return n.inner().Cover(ctx, service, body, opts, emit)
}

// Locate returns the partition of a key. It is the same on every node, and changes only when the number of partitions
// does. Locate returns 0 while the node belongs to no cluster.
func (n *Node) Locate(bucket string, key []byte) Partition { return n.inner().Locate(bucket, key) }
