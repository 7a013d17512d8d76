// Package hints is hinted handoff: a node takes writes for a slot whose owner is down, and delivers them when it is
// back. Every node has three roles.
//
//	holder    holder.go, lease.go, exclusive.go, delivery.go
//	          keeps hints in fallback vnodes, under a lease that the other members have noted
//	witness   witness.go, notes.go
//	          durably notes the others' leases, reports them to their owners, and forgets those that have ended
//	owner     waiter.go, doubt.go
//	          after a restart, a pause or a partition, keeps its slots from answering until their hints are here
//
// With several replicas hints only shorten the time for which a replica is behind. With one they are the only copy of
// a write: then a lease is exclusive and needs a majority, and the owner stays unavailable rather than answer without
// them.
//
// The package uses no other part. Each role has its own mutex, which is never held while waiting for a worker or the
// network. Its loops and lease rounds are tasks of the env.
package hints
