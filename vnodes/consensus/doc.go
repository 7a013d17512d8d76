// Package consensus is one replica of a partition's replicated log, as a pure state machine: it has
// no clock, goroutine or I/O. The protocol is Raft (Ongaro, 2014) with pre-votes, leases and
// leadership transfer. It differs from the usual form in three ways.
//
// Members come from outside, as a [Config] with a generation number. Replicas talk only within one
// gen. The majorities of consecutive gens must intersect, which holds if a voter is replaced by a
// copy of its [State], or if one voter is added or removed after a leader was [Replica.Ready] in
// the current gen. Any other change must be marked as Forced. That is safe if one of the new voters
// has all committed entries, and the removed ones serve no more and discard their state. The next
// election then needs all voters, unless those that agree include a majority of the former ones. Those
// intersect every majority that can have committed since they last knew of a ready leader, also in a gen
// that they have missed: no leader becomes ready after one change without one of them.
//
// There are no timers. An idle group sends nothing, and its host decides when to campaign.
//
// A replica may lose its state; see [Memory], and [Replica.LacksRecords] and [Replica.NeedsMerge] for when many do.
//
// # Driving a replica
//
// After any call, the host sends what [Replica.Outbox] returns and writes what [Replica.Unsaved]
// returns. It sends the response of [Replica.Handle] only when all that is unsaved at that moment
// is durable. It applies entries up to [Replica.Commit] to its records and reports that with
// [Replica.SetApplied].
package consensus
