// Package exact replicates exact (strongly consistent) partitions through a log, so that their commands run exactly
// once and in one order. A slot is this node's replica of one partition. It gives package consensus, which is a pure
// state machine, its clock, network and disk.
//
// The protocol is Raft, with one log for each partition of each service. Unlike in most uses of Raft, an entry holds a
// command's writes and not the command, so that only the leader runs a service's code. A node has thousands of logs, most
// of them idle, so they share one store and two tickers, and an idle one sends no heartbeats.
//
// A group is one slot's replica of the log, and implements slot.Log. [Groups] is what the groups of a node share.
//
//	requests.go   a leader runs a request on top of the log; another replica redirects it
//	waiters.go    it proposes the writes, and holds the reply until they are committed (waiterlist.go)
//	advance.go    sends what the replica has to say, answers other replicas, and saves
//	apply.go      committed writes go into the records in batches; until then they lie in an overlay (unapplied.go)
//	calls.go      the format of an entry, and the outcomes that are kept for retries
//	logstore.go   one store for the logs of all groups
//	ticks.go      when busy groups are ticked; idle.go lets the others sleep
//	timers.go     what a tick does; election.go and handover.go say who leads
//	clearance.go  a replica without its log lets WhileLeading resign before it deposes the leader
//	waits.go      how long a replica waits for others; congestion.go says what a full link changes
//	snapshot.go   a follower that lacks dropped entries copies the leader's newer records
//	transfer.go   how a log follows a move, an add and a drop
//
// # Concurrency
//
// A group's mutex guards the replica, and is never held while sending, replying or writing. Whatever may give the
// replica something to say runs in group.advance, which sends it after unlocking. Responses and ticks enter on any
// goroutine; whatever writes to a store runs on the vnode's worker, or on a goroutine that has taken the idle vnode's
// turn in its place. Two goroutines tick the groups: runBusy and runIdle.
package exact
