// Package cut reads what has changed in a cluster since the last time, up to a moment at which no transaction or
// message is half done.
//
// Reading the partitions one after the other would not do: a backup could have a transfer's debit without its credit.
// Stopping all writes would do, but callers would wait for every backup. Instead a round looks for a moment at which no
// spanning operation is under way. A spanning operation is one that writes several partitions: a transaction, or a
// delivery of messages. A slot (a node's replica of a partition) without one is quiescent. Only new spanning operations
// wait for the round, and briefly.
//
// A reader is the archiver, or a backup that is being made. For each reader, every node keeps a tail of each slot:
// the writes that the slot has appended since the reader last stored them (reader.go, tail.go, observer.go).
//
// A round collects the tails. The node that coordinates it (round.go) opens a session with every member that is up
// (member.go, serve.go, session.go):
//
//	poll   until a read quorum of each partition has applied what was acknowledged before the round
//	poll   with new spanning operations held (hold.go), until such a quorum is quiescent
//	mark   each slot sets its tail aside, and says whether it has stayed quiescent since the poll
//	send   the hold ends, and the coordinator merges those tails (merge.go)
//
// A backlog of messages does not delay quiescence, because a busy target answers the deliveries that wait for it during
// a hold without running them. A round that finds a slow call running ends its hold, waits for that call, and holds again
// (slow.go). Meanwhile it asks for a lull, in which vnodes whose timers and messages are slow begin no further ones.
// If the round still takes long, vnodes with slow callers sit out: they exchange no further messages.
//
// The round is a cut, a consistent snapshot, if a quorum of each partition has stayed quiescent (quorum.go). Nothing
// depends on the hold or on who leads. A tail is kept until a later round says that this one was stored, and nothing
// here survives a restart: the reader then reads the partition's records, unless the other replicas' tails are enough.
//
// A service that cannot be read, or does not become quiescent, is left out, so that the others go on (leave.go).
//
// A round's goroutines end before it returns. A session runs on the goroutine of its stream, or of its coordinator.
package cut
