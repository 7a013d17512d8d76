// Package ringcore is a toolkit for building stateful, distributed services in Go, modelled on Erlang's riak_core.
// It divides keys into partitions (shards), spreads those over a cluster, and runs your code for each partition in
// a virtual node, or vnode.
//
// Write a [Vnode], register it as a [Service] in a node's [Config], and [Open] the
// node: commands are routed by key hash to the vnode that serves the key's
// partition, records are kept durably and replicated, and they move along when
// nodes join, leave, fail and return.
//
// A [Node] is one member of a cluster, with its own data directory. A [Service] is a named kind of
// vnode. A [Vnode] handles the commands of one partition, and reads and writes its records through
// a [Tx]. A [Call] is a command or query addressed to a key.
//
// # Replication
//
// By default a service is exact (strongly consistent): the leader of each partition runs its commands one at a
// time, and replies when a majority of the replicas has their writes. Commands and queries are linearizable, and
// another replica takes over when the leader fails. Only writes are replicated, so a command need not be
// deterministic. A service whose vnode is a [Merger] or a [BlindCommander] has no leader: any replica runs
// commands, and requests use quorums.
//
// # Writing a vnode
//
// Most services need three things: the Command method of [Vnode], a [Querier] for read-only queries, and a
// [Coverer] for queries over the whole ring. Package typed builds them from functions with typed arguments
// and replies. Package vnodes lists the further interfaces that few services need: merges, writes without a
// leader, lifecycle hooks.
//
// Package vnodetest checks that a vnode meets its contract. Package ringcoretest simulates a cluster with your
// services in virtual time, through power failures, network faults and upgrades. Package cli makes a binary of
// them, with all commands and settings of ringcore.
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
// Programs are meant to import this package, cli, client, typed, workflow and ringcoretest; vnodes with its packages kv
// and vnodetest; admin for its views, with admin/problem; admin/ringcoreprom and admin/ringcoreotel, for the
// program's own Prometheus and OpenTelemetry; and client/history and client/load. The other packages are
// the node's machinery. Their exported names keep compiling in later versions, but they are not designed for
// callers, and new machinery goes below internal.
//
// A Node owns every goroutine that it starts, and Close waits for them.
package ringcore
