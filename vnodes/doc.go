// Package vnodes defines the interfaces that a distributed service implements. A vnode (virtual node) is the object
// that serves one partition, or shard, of a service.
//
// A [Service] has a [Vnode] for each partition. A vnode handles commands one at a time, and
// reads and writes [Record] values through a [Tx]. The toolkit stores and replicates the
// records, and moves them when nodes join or leave.
//
// By default a service is exact (strongly consistent), with any number of replicas: the partition's leader runs all
// commands, and a majority stores their writes before the reply. Only records are replicated. So keep state in
// records, take the time from [Tx.Now], and schedule later work with [Tx.At], [Tx.Send] and [Tx.Start]. A vnode's
// fields may cache records, because the vnode is replaced when something else changes them, such as a restore or
// another leader. Lifecycle hooks also run on replicas that do not lead.
//
// # What most services need
//
//   - [Vnode], whose one method runs a command
//   - [Querier], to read without writing
//   - [Coverer], to ask all partitions at once
//
// Package typed builds all three from Go functions.
//
// # What few services need
//
// A vnode opts into each by implementing its interface:
//
//   - writes without a leader: [BlindCommander] for last-write-wins, or [Merger] for a rule of
//     your own, with [Superseder] and [Expirer]; [Exacter] chooses by bucket
//   - reads of such a service: [Resolver] combines the replies of replicas, [CoverMerger] their items
//   - less work: [CoverPruner] skips partitions, [PromptCommander] and [Invalidator] lower latency, and
//     [PureQuerier] is for more data than memory
//   - HTTP, OpenAPI and metrics by method: [Describer]
//   - calls to other systems: [Tasker]
//   - work that a partition owns, and state in memory: [LeadingWorker], [Leader]
//   - restoring backups: [Placer], [Restorer]
//   - more partitions: [Placer], [Splitter]
//   - lifecycle: [Opener], [Closer], [Dropper], [HandoffStarter], [HandoffFinisher],
//     [HandoffCanceller]
//
// Package vnodetest checks a vnode against these contracts, and package kv is a complete service.
package vnodes
