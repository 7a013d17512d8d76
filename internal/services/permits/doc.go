// Package permits enforces the Limit of a task across the cluster. It is a distributed semaphore and rate limiter, kept
// only in memory. A try (one attempt of a task) needs a [Permit] before it starts, and releases the permit when it
// returns. The limit applies separately to each group of tasks, such as those of one tenant.
//
//	partition ── Waiter ──┐                      nudge: "I have news"
//	partition ── Waiter ──┼── desk (each node) ───────────────────────→ keeper (one node) ── ledger
//	partition ── Waiter ──┘                    ←───────────────────────
//	                                             update: grants; its reply is a report
//
// For each task name, every node has a desk, the semaphore's client, which counts by group how many permits its
// partitions want and hold. One node also has the keeper, the coordinator, whose ledger adds up those counts and
// decides who is next. The desk and the ledger do no I/O and read no clock.
//
// A keeper has a numbered term, like a Raft leader, and a desk takes grants only from the highest term that it knows. A
// new keeper grants nothing until each member has reported all its permits or is lost. By then no desk obeys the former
// keeper, so the count is complete. A keeper also needs recent replies from a majority, so only one side of a split
// network starts tries.
//
// succession.go says when the keeper is replaced, lease.go and farewell.go when the permits of a lost member go to others,
// and slot.go how tries keep to a rate although their permits arrive unevenly. loan.go has the permits of tries on workers.
//
// The [Broker] of a node owns the goroutines: one for each task name that has been used, and one for each call under way.
// While no group has tasks or a pause, they sleep and send nothing.
package permits
