package admission

import "github.com/ringcore/ringcore/dataplane/wire"

// Request is what asks to run.
type Request struct {
	Kind  Kind
	Exact bool // it was planned for the partition's leader
	Hasty bool // another replica can serve it, so it would rather fail than wait
	Retry bool // it is a command that may have run before
}

// Kind is a kind of request. Each is one bit, so that rules can name sets of them.
type Kind uint32

// The kinds.
const (
	// At the router, before a replica is chosen.

	Operation Kind = 1 << iota // a caller's command, query or coverage query
	Forwarded                  // an operation of another node, which waits for the answer

	// Commands.

	Command  // a caller's
	Opening  // a caller's that begins a transaction over several partitions
	Ending   // a caller's that only commits or aborts a part of one
	Deferred // a step of the slot's deferred calls, or a delivery of messages
	Restore  // stores records of a backup
	Import   // merges records of an archive

	// Reads.

	Read       // a query
	StaleRead  // an exact query that any replica may answer
	Cover      // the slot's part of a coverage query
	ExactCover // the claim that such a part has every committed write
	Fold       // the slot's records, for a backup or a round of the archive
	ReadResult // what any of these has read, when it is about to be returned

	// Replication and repair.

	Effect    // the writes of a command that another replica has run
	Merge     // records from hints, from another replica or from a damaged file
	Consensus // a message of the partition's log
	Barrier   // a question for a committed position of that log
	Pull      // the slot's records, for a replica that is being filled
	Compare   // the slot's hash tree, for anti-entropy
	Collect   // the slot's hash tree and records, for another replica's conversion
	Confirm   // the slot's word that it has its data, so that another node may delete a copy

	// What a slot begins by itself.

	Lead    // to stand for election, and to lead
	Vote    // to vote, and to store and apply entries of the log
	Timer   // to run timers and to start tasks
	Backlog // to go on with deferred calls that have used up their turn
)

const (
	commands = Command | Opening | Ending | Deferred | Restore | Import
	queries  = Read | StaleRead
	scans    = Cover | Fold
	compares = Compare | Collect

	// routed requests go to a leader or to a quorum, by the mode of their bucket. An import always goes to a quorum.
	routed = commands&^Import | queries
	// queued requests pass through a vnode's worker, which can hold them.
	queued = commands | queries | Effect | Consensus | Barrier
)

// KindOf returns the plain kind of a request to a vnode.
func KindOf(op wire.Op) Kind {
	switch op {
	case wire.OpRead:
		return Read
	case wire.OpEffect:
		return Effect
	case wire.OpConsensus:
		return Consensus
	case wire.OpBarrier:
		return Barrier
	}
	return Command
}

func (r Request) is(kinds Kind) bool { return r.Kind&kinds != 0 }

// goesElsewhere reports whether r is better refused than held. An exact request is not: only the leader serves it.
func (r Request) goesElsewhere() bool { return r.Hasty && !r.Exact }
