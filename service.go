package ringcore

import (
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// Aliases of the types needed to write a service, so that one import is enough.
type (
	// Service registers your code under a name. Each partition of the service is served by a [Vnode]. See
	// [vnodes.Service].
	Service = vnodes.Service
	// Vnode handles the commands of one partition. See [vnodes.Vnode], whose package documents the optional
	// interfaces.
	Vnode = vnodes.Vnode
	// Tx is the transaction through which a handler reads and writes its partition's records during one call. Its main
	// methods are:
	//
	//   - for records: [vnodes.Tx.Get], [vnodes.Tx.Put], [vnodes.Tx.Delete], [vnodes.Tx.Ascend], [vnodes.Tx.Map]
	//   - about the call: [vnodes.Tx.Key], [vnodes.Tx.Bucket], [vnodes.Tx.Caller], [vnodes.Tx.Now]
	//   - for timers, messages and tasks: [vnodes.Tx.At], [vnodes.Tx.Cancel], [vnodes.Tx.Send], [vnodes.Tx.Start]
	//
	// [vnodes.Tx] documents all of them. In a terminal:
	//
	//	go doc ringcore/vnodes.Tx
	//	go doc ringcore/vnodes.Tx.Put
	Tx = vnodes.Tx
	// Record is one version of what a vnode holds under a key. See [vnodes.Record].
	Record = vnodes.Record
	// Item is one result of a coverage query, which scans all partitions. See [wire.Item].
	Item = wire.Item

	// Call is a command or query and the key that it is addressed to. See [wire.Call].
	Call = wire.Call
	// Error is a refusal or failure with a code that a caller can act on. See [wire.Error].
	Error = wire.Error

	// Partition identifies a shard: one of the equal ranges into which the hashes of keys are divided. See
	// [ring.Partition].
	Partition = ring.Partition
	// NodeID is a node's permanent identifier.
	NodeID = ring.NodeID

	// CoverItem is one result of a coverage query (a scan of all partitions), with the partition and node that it came
	// from. Its slices are valid only until the callback that receives it returns. Its fields are:
	//
	//	Partition Partition
	//	Node      NodeID
	//	Item      Item
	//
	// It is defined as [github.com/ringcore/ringcore/internal/services/covering.CoverItem].
	CoverItem = dataplane.CoverItem
	// CoverOptions say how a coverage query runs. The fields are:
	//
	//	R        Quorum // replicas to read of each partition; by default enough to see what a majority has written
	//	Parallel int    // partitions at a time; by default 8 with long answers, and all with short ones
	//
	// It is defined as [github.com/ringcore/ringcore/internal/services/covering.CoverOptions].
	CoverOptions = dataplane.CoverOptions
	// CoverResult says whether a coverage query has seen everything. Its fields are:
	//
	//	Complete bool        // every partition was read to its end
	//	Missing  []Partition // the others, in order; some of their items may have been emitted
	//	Reduced  bool        // too few replicas were read to see every acknowledged write
	//	Cause    string      // why one of the missing partitions could not be read
	//
	// It is defined as [github.com/ringcore/ringcore/internal/services/covering.CoverResult].
	CoverResult = dataplane.CoverResult
)

// Optional interfaces that a [Vnode] may implement.
type (
	// Querier answers read-only requests, concurrently with commands. See [vnodes.Querier].
	Querier = vnodes.Querier
	// Coverer answers coverage queries, which scan all partitions. See [vnodes.Coverer].
	Coverer = vnodes.Coverer
	// Merger merges two versions of a record, replacing the default of last-write-wins. See [vnodes.Merger].
	Merger = vnodes.Merger
	// Expirer is a Merger whose records expire. See [vnodes.Expirer].
	Expirer = vnodes.Expirer
	// CoverMerger merges the coverage items of two replicas, for a vnode that is a Merger. See [vnodes.CoverMerger].
	CoverMerger = vnodes.CoverMerger
	// CoverPruner lets a coverage query skip the partitions that cannot have any results for it. See [vnodes.CoverPruner].
	CoverPruner = vnodes.CoverPruner
	// Resolver combines the replies of several replicas to a query. See [vnodes.Resolver].
	Resolver = vnodes.Resolver
	// BlindCommander identifies blind commands, which overwrite a value without reading it, so that any replica can run
	// them. See [vnodes.BlindCommander].
	BlindCommander = vnodes.BlindCommander
	// Exacter chooses for each bucket whether its requests are exact (strongly consistent). See [vnodes.Exacter].
	Exacter = vnodes.Exacter
	// Invalidator is a vnode that caches records in memory. Normally a vnode is discarded and created anew when a restore,
	// a repair or another replica changes its records. An Invalidator is kept, and is told which keys have changed. See
	// [vnodes.Invalidator].
	Invalidator = vnodes.Invalidator
	// Superseder is a Merger that detects when a new write would lose against a stored record because of a slow clock. The
	// command is then run again with a later timestamp. See [vnodes.Superseder].
	Superseder = vnodes.Superseder

	// Placer is for a vnode that stores records under other keys than tx.Key(). It tells which key each record belongs to,
	// so that a backup can be restored into a different number of partitions. See [vnodes.Placer].
	Placer = vnodes.Placer
	// Splitter divides a partition's records when the ring gets more partitions. See [vnodes.Splitter].
	Splitter = vnodes.Splitter
	// Restorer is for a vnode whose values depend on their record's timestamp. A restore from a backup gives each record a
	// new timestamp, and the Restorer adjusts the value to it. See [vnodes.Restorer].
	Restorer = vnodes.Restorer
	// Spanner is for a service that implements its own operations across partitions, such as two-phase commit. It lets a
	// backup wait until no such operation is half done. See [vnodes.Spanner].
	Spanner = vnodes.Spanner

	// Warning is what Tx.Warn shows in the cluster's status. See [vnodes.Warning].
	Warning = vnodes.Warning

	// Map is a stored, ordered collection that belongs to the key of a call; see Tx.Map. [vnodes.Map] documents Get, Put,
	// Ascend and its other methods.
	Map = vnodes.Map

	// Opener is called when the vnode starts serving. See [vnodes.Opener].
	Opener = vnodes.Opener
	// Leader is a vnode that builds in-memory state before it serves as its partition's leader or only replica.
	// See [vnodes.Leader].
	Leader = vnodes.Leader
	// LeadingWorker is a vnode with the method WhileLeading, which runs for as long as its replica leads the partition. See
	// [vnodes.LeadingWorker].
	LeadingWorker = vnodes.LeadingWorker
	// Leadership is the argument of WhileLeading. It says which keys the partition owns, has a fencing token, and announces
	// a planned change of leader. It is also a typed.Caller, for commands and queries. See [vnodes.Leadership].
	Leadership = vnodes.Leadership
	// HandoffStarter is called before a handoff (the move of a partition's data to another node), and may postpone it. See
	// [vnodes.HandoffStarter].
	HandoffStarter = vnodes.HandoffStarter
	// HandoffCanceller is called when a handoff is aborted. See [vnodes.HandoffCanceller].
	HandoffCanceller = vnodes.HandoffCanceller
	// HandoffFinisher is called when the receiving node has taken over. See [vnodes.HandoffFinisher].
	HandoffFinisher = vnodes.HandoffFinisher
	// Dropper is called after the vnode's records on this node have been deleted. See [vnodes.Dropper].
	Dropper = vnodes.Dropper
	// Closer is called when the vnode stops on this node or is replaced. Its records stay. See [vnodes.Closer].
	Closer = vnodes.Closer
)

type (
	// Stamp is the timestamp that orders the versions of a record. See [wire.Stamp].
	Stamp = wire.Stamp
	// Quorum is how many replicas must answer: a number, One, Majority or All. Zero selects the
	// bucket's default, or else the service's. See [wire.Quorum].
	Quorum = wire.Quorum
	// CallFlags modify a Call.
	CallFlags = wire.CallFlags
	// BucketProps are the properties of a bucket, which are the defaults for calls to it. See [wire.BucketProps].
	BucketProps = wire.BucketProps
	// BucketChange is a partial update of BucketProps. See [wire.BucketChange].
	BucketChange = wire.BucketChange
)

// The symbolic quorums.
const (
	One      Quorum = 1
	Majority        = wire.QuorumMajority
	All             = wire.QuorumAll
)

// The flags of a Call.
const (
	// Blind declares that the command overwrites a value without reading it. The service must also identify the command as
	// blind; see [BlindCommander].
	Blind = wire.CallBlind
	// Sloppy counts fallbacks, which stand in for nodes that are down, toward the quorum.
	Sloppy = wire.CallSloppy
	// Strict counts only the key's own replicas toward the quorum, and never fallbacks, even if the key has only one
	// replica.
	Strict = wire.CallStrict
)
