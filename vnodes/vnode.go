package vnodes

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Service is a kind of vnode, registered under a name. It has a vnode for each partition on each of the N nodes that
// hold a replica of that partition.
type Service struct {
	Name string
	// N is the number of replicas, from 1 up to the cluster's replica count, which is the default. It is used only
	// when the service is first registered; "ringcore service set" changes the number later.
	N int
	// New returns a vnode for partition p. The toolkit loads and saves its records. It replaces the vnode
	// by a new one when its fields may no longer match them; see [Vnode].
	New func(p ring.Partition) Vnode
}

// Vnode serves one partition of a service. Only Command is required; the other interfaces of this
// package are optional.
//
// A vnode's fields may cache records. When anything but its own commands changes the records, the vnode is closed
// and replaced, before the next command and before the next read for which [Tx.Exact] is true. That happens after a
// restore, a repair, a change of leader, a panic or a rolled-back command. In a leaderless service, it also happens
// after each write that another replica has run; see [Invalidator].
//
// A method that runs for longer than the node's handler limit is abandoned: its goroutine ends at its next use of the
// Tx, nothing is written, and a new vnode serves meanwhile.
type Vnode interface {
	// Command handles a command addressed to tx.Key(). A vnode runs one command at a time. Its writes
	// through tx are atomic, and durable before the reply is sent. An error undoes them; a
	// *wire.Error reaches the caller unchanged, any other as its text with the code service_error. cmd is
	// valid only during the call. The reply is not copied and must not be changed afterwards.
	Command(tx *Tx, cmd []byte) (reply []byte, err error)
}

// Querier is a vnode with read-only requests.
type Querier interface {
	// Query answers q, addressed to tx.Key(). It runs concurrently with commands and other queries,
	// and sees only durable records; tx refuses writes. The reply is not copied. In an exact service it
	// runs on the leader unless R is 1, sees one committed state, and may be run twice.
	Query(tx *Tx, q []byte) (reply []byte, err error)
}

// Coverer is a vnode that answers coverage queries, which scan all partitions.
type Coverer interface {
	// Cover emits this vnode's part of the answer to req, in key order. It runs concurrently with
	// commands. If emit fails, it must return that error. tx refuses writes. If other replicas fail too, an error,
	// a failed tx or a panic ends the query and reaches the caller. A code that describes a replica, such as corrupt,
	// unavailable or busy, only leaves the partition missing, with the error as the result's Cause. With more
	// than one replica it must emit every record with its stamp, tombstones too, so that the
	// replicas' versions can be reconciled; see Tx.Ascend and CoverMerger.
	Cover(tx *Tx, req []byte, emit func(Item) error) error
}

// CoverPruner is a Coverer with queries that concern only some partitions. The others are not asked,
// and need not be available.
type CoverPruner interface {
	// Prune reports whether Cover would emit nothing for req in partition p, whatever that holds. It must
	// be a pure function.
	Prune(req []byte, p ring.Partition) bool
}

// Item is one piece of a coverage answer. See [wire.Item].
type Item = wire.Item

// Merger is a vnode that merges concurrent versions of a record. Its service is not exact: any
// replica may run a command.
type Merger interface {
	// Merge combines two versions of the record under key. It must be a pure function, idempotent,
	// commutative and associative. The result has the newer stamp. A command's write must subsume the
	// version it replaces: merging the two must give the new one.
	Merge(key []byte, have, incoming Record) Record
}

// Expirer is a Merger whose records expire, wholly or in part, such as values with a time to
// live. The toolkit removes expired data some minutes late, or hours on a large node; until then the vnode
// must hide it. A changed Expires may take a week to apply to stored records. The methods must be
// pure functions and may be called from any goroutine.
type Expirer interface {
	// Expires returns when the first part of r expires; zero for never.
	Expires(r Record) time.Time
	// Expire returns r without the parts expired at now, with the same stamp, and with FlagTombstone
	// if nothing is left. Merging the result with r must give the result. It must not share r's
	// memory.
	Expire(r Record, now time.Time) Record
}

// CoverMerger is a Merger whose coverage items merge too. If replicas emit different items for a key, and the vnode is
// not a CoverMerger, the caller gets the item with the newest stamp. That is correct only if merging the records would
// have led to the same item.
type CoverMerger interface {
	// MergeItems combines two items that replicas emitted under one key into the item that Cover
	// would emit for the merged record. Item values, also of deleted items, may carry any state this
	// needs. It must be a pure function, idempotent, commutative and associative. The result may
	// share the arguments' memory.
	MergeItems(req []byte, a, b Item) (Item, error)
}

// Superseder is a Merger that keeps a lagging clock from losing a write, as the toolkit does for
// last-write-wins. A replica rejects a new write that its record would hide. The coordinator then
// advances its clock past that record and reruns the command before replying.
type Superseder interface {
	// Superseded reports whether the replica's record have would hide fresh, which was just written
	// elsewhere without knowledge of have. It must be a pure function.
	Superseded(key []byte, have, fresh Record) bool
}

// Resolver is a vnode that combines several replicas' replies to a query. Without it one replica
// answers, which is enough in an exact service. The replies may share memory and must not be
// changed.
type Resolver interface {
	Resolve(q []byte, replies [][]byte) (reply []byte, err error)
}

// BlindCommander identifies blind commands, which do not depend on the records they replace. Any
// replica or fallback may run them, and they may be retried under the same id. Without it no
// command is blind. Its service is not exact: the newest stamp wins, and with N > 1 commands that
// are not blind need a [Merger]. A Merger's blind commands may read the local copy with
// [Tx.Held].
type BlindCommander interface {
	Blind(cmd []byte) bool
}

// Exacter chooses for each bucket whether its requests are exact: run in order by the partition's
// leader and committed by a majority of the replicas. Without it, a vnode is exact unless it is a
// [Merger] or a [BlindCommander].
type Exacter interface {
	// Exact may be called from any goroutine and must not block. It must give the same result on all
	// nodes, and for as long as the bucket has records.
	Exact(bucket string) bool
}

// PromptCommander identifies commands that compute little and block on nothing but their Tx. They may run directly on
// the goroutine that reads the connection, which saves a goroutine switch but delays that connection's next request.
// The service's Merge and Superseded must be as quick. A vnode's commands still run one at a time. The node's handler
// limit does not apply to a prompt command, so it is not abandoned if it hangs. If the vnode is also a [PureQuerier],
// the same is true of its queries.
type PromptCommander interface {
	Prompt(cmd []byte) bool
}

// PureQuerier marks a Querier whose queries are safe to abort and repeat: they keep nothing from a run in which
// Tx.Err is set. When such a query needs a record from disk, the node may fail that read at once, and rerun the
// query on the vnode's goroutine. Other requests on the same connection then do not wait for the disk.
// That applies only to a vnode that is a [PromptCommander] too: the queries of others never run on a connection's goroutine.
type PureQuerier interface {
	// PureQueries is never called.
	PureQueries()
}

// Invalidator is a vnode that drops single records from its cache. Normally a vnode is closed and created anew when a
// restore, a repair or another replica changes its records. An Invalidator is kept, and is told which records change. A
// leaderless service should implement it if New or Opened is expensive.
type Invalidator interface {
	// Invalidate is called between commands, before the record under key changes. The next command's
	// Tx.Get sees the change; Tx.Ascend and queries see it once it is durable. key is valid only during
	// the call.
	Invalidate(key []byte)
}

// The hooks, each optional. They run between the vnode's commands, or before the first and
// after the last. They run on every replica, and do not tell which one leads.
type (
	// Opener is notified before the vnode's first request. An error makes the replica unavailable. Each
	// Opened, also one that failed, is followed by one Close, and ctx ends just before that.
	Opener interface {
		Opened(ctx context.Context) error
	}
	// HandoffStarter is asked before a handoff begins. An error postpones it.
	HandoffStarter interface{ HandoffStarting(to ring.NodeID) error }
	// HandoffCanceller is notified when a handoff is aborted.
	HandoffCanceller interface{ HandoffCancelled(to ring.NodeID) }
	// HandoffFinisher is notified when the other node has taken over.
	HandoffFinisher interface{ HandoffFinished(to ring.NodeID) }
	// Dropper is notified when the vnode's records on this node have been deleted.
	Dropper interface{ Dropped() }
	// Closer is notified when the vnode stops on this node, or before its replacement is opened. Its
	// records stay. Close waits for running queries, but a coverage call may outlast it.
	Closer interface{ Close() error }
)

// Placer is a vnode that can tell from a record's key which partition it belongs to. Restoring a
// backup into another number of partitions needs it, unless the service keeps its state in one bucket and
// writes only under [Tx.Key] and in a [Map].
type Placer interface {
	// Place returns the bucket and key that commands on the record under key are addressed
	// to. It is a pure function of its argument, and may be asked for any key.
	Place(key []byte) (bucket string, addressed []byte)
}

// Splitter is a vnode with records that describe their partition, or whose place depends on their value. When the
// ring gets more partitions it is asked instead of a [Placer].
type Splitter interface {
	// Split says which of the new partitions get the record r under key when its partition is divided. The returned
	// bucket and key are used only with ToAddressed. A tombstone must go wherever a value under its key may have gone.
	// Split must be a pure function.
	Split(key []byte, r Record) (bucket string, addressed []byte, to Share)
}

// Share is the answer of a [Splitter].
type Share uint8

// Where a record goes when its partition is split.
const (
	ToAddressed Share = iota // to the partition of a bucket and key
	ToAll                    // a copy to each successor
	ToNone                   // it is dropped
)

// Restorer is a vnode whose values depend on their record's stamp. A restore gives each record a
// newer stamp, so that it is not mistaken for a late write.
type Restorer interface {
	// Restored returns the value to store for the backed-up record r. Together with the newer stamp, that value must mean
	// the same as r.Value did with r.Stamp. It must be a pure function, and may return r.Value.
	Restored(key []byte, r Record) []byte
}
