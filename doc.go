// Package ringcore is a library for stateful services and durable workflows. You write functions that change the
// state of a key. Ringcore spreads the keys over a cluster, replicates them on disk, and keeps serving while machines
// fail, join and leave. It all runs in your own binary, with no separate database or queue.
//
// Apart from its imports, this is a whole service, with an HTTP API, a command line and a web console:
//
//	var (
//		add      = typed.Command[int, int]{Service: "counter", Name: "add"}
//		services = []ringcore.Service{typed.Service("counter", add.By(typed.Update(onAdd)))}
//	)
//
//	func onAdd(_ *ringcore.Tx, count *int, n int) (int, error) {
//		*count += n
//		return *count, nil
//	}
//
//	func main() { cli.Main(ringcore.Config{Services: services}) }
//
// # Where to begin
//
//   - [github.com/ringcore/ringcore/typed] declares commands, queries, timers, messages and tasks.
//   - [github.com/ringcore/ringcore/workflow] runs a process of several steps, written as one function.
//   - [github.com/ringcore/ringcore/worker] runs tasks in processes of their own, apart from the nodes.
//   - [github.com/ringcore/ringcore/ringcoretest] tests them on a simulated cluster, through crashes and upgrades.
//   - [github.com/ringcore/ringcore/cli] turns your services into a binary that has all commands and settings of the
//     ringcore tool.
//
// Of this package, most programs need only [Config], [Service], [Tx] and [Errorf]. To run a [Node], one member of a
// cluster, inside an existing program, call [Open].
//
// Many types here are aliases, under which godoc shows no methods. So the comment of each names its fields and methods, and
// links to their documentation. Those of [Tx] are at [vnodes.Tx].
//
// # Replication
//
// By default a service is exact (strongly consistent): the leader of each partition runs its commands one at a
// time, and replies when a majority of the replicas has their writes. Commands and queries are linearizable, and
// another replica takes over when the leader fails. Only writes are replicated, so a command need not be
// deterministic.
//
// A service can instead be leaderless: any replica runs commands, and a request waits for a quorum of the replicas. A
// service is leaderless if its vnode (the object that serves one partition) merges concurrent writes ([Merger]), or has
// commands that overwrite without reading ([BlindCommander]).
//
// # Writing a vnode
//
// The design follows Erlang's riak_core. Keys are divided into partitions (shards), and a virtual node, or [Vnode],
// handles the commands of one partition, as bytes. A [Service] is a named kind of vnode, and a [Call] is a command or
// query addressed to a key.
//
// Most vnodes need three things: the Command method of [Vnode], a [Querier] for read-only queries, and a [Coverer] for
// queries that scan all partitions. Package typed builds them from functions with typed arguments and replies. Package
// vnodes lists the further interfaces that few services need: merges, writes without a leader, lifecycle hooks.
//
// Package vnodetest checks that a vnode meets its contract.
//
// # Calling a service
//
// [Node.Command], [Node.Query] and [Node.Cover] reach any service from any node; package client
// does the same from outside the cluster. [Node.KV] is the built-in key/value service. [Node.Admin]
// inspects and changes the cluster.
//
// # Errors
//
// A failed call returns an *[Error] with a [Code]. Use errors.Is with [ErrUnavailable], [ErrMaybe]
// and the other sentinels to decide what to do. docs/reference/errors.md lists all codes.
//
// # What is public
//
// Programs are meant to import this package, cli, client, typed, workflow, worker and ringcoretest; vnodes with its packages kv
// and vnodetest; admin for the types that Node.Admin returns, with admin/problem; admin/ringcoreprom and
// admin/ringcoreotel, for the program's own Prometheus and OpenTelemetry; and client/history and client/load. The other
// packages implement the node. Their exported names keep compiling in later versions, but they are not designed for
// callers, and new implementation code is added only to internal packages.
//
// A Node owns every goroutine that it starts, and Close waits for them.
package ringcore
