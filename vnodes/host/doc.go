// Package host runs the vnodes of one node: it hands them requests, moves their records when the ring changes, keeps
// hints for nodes that are down, and repairs replicas. It never decides ownership, and it knows no service by name.
// Of metadata and dataplane it imports only ring and wire.
//
// A slot is this node's replica of one partition of one service. A vnode serves a slot, or is a fallback that keeps
// hints for another node's slot. Its gate says which requests it admits. A session is one step of a ring change,
// opened and committed through raft.
//
// # Map
//
// The work is done by packages under internal. None imports one of a row above it:
//
//	exact, handoff, hints, repair,  the parts; none imports another
//	deferred, leading, resize, cut
//	sample                          replays some workflow runs after a start, and warns of those that would be held
//	transfer                        streams and jobs that carry records between nodes
//	follow, expiry, fold,           observers of a vnode: followed queries, expired records, snapshots for
//	tail, quiesce                   backups, changed keys, unfinished transactions and deliveries
//	slot                            the table of slots, and the vnodes with their workers
//	pending/*, maps, restore        what commands do with timers, messages, tasks and maps
//	hidden                          the keys of the toolkit's own records
//	scan                            reading a whole slot without being in the way of requests
//	inbox, diskqueue, deliveries,   where a vnode's requests wait; package internal/waiting has their rules
//	held, querypool, fairqueue
//	slotstore, overlay, undo,       what a call reads: the file, unapplied writes, old versions; and what it has read
//	readset
//	querysync                       how the queries that run beside a worker keep out of its way
//	lull                            pauses of slow deferred calls
//	env                             configuration, files, goroutines
//	service, journal, clock         a service's code; durable notes; stamps
//
// A part states what it needs of the others as an interface of its own, and [Manager] connects them in compose. This
// package keeps what involves several parts: installing a ring, converting slots, resizing, removing services, and status.
//
// To follow a request, start at [Manager.Dispatch]; to follow a stream, at [Manager.ServeStream]. To have something
// happen at every write, register a slot.Observer in compose.
//
// # Concurrency
//
// Each vnode runs its commands one after another; queries run beside them. The slot table owns the workers, and
// env the other goroutines; Close waits for both.
//
// A part's mutex guards only that part's fields. The one shared lock is the slot table's Ownership, which is taken
// first. Requests to an open, healthy slot take none of these locks.
package host
