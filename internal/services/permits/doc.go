// Package permits enforces the Limit of a task across the cluster. It is a distributed semaphore and rate limiter. A try (one
// attempt of a task) needs a [Permit] before it starts, and releases the permit when it returns. The limit applies separately
// to each group of tasks, such as those of one tenant.
//
//	partition ── Waiter ──┐                      sync: a command with demand, releases and renewals
//	partition ── Waiter ──┼── desk (each node) ───────────────────────→ keeper ── ledger
//	partition ── Waiter ──┘                    ←───────────────────────    └───── records
//	                                             its reply: grants
//
// For each task name, every node has a desk, the semaphore's client, which counts by group how many permits its partitions
// want and hold. The keeper is the leader of the home: one partition of a built-in exact service. Its [Ledger] adds up the
// desks' counts and decides who is next. Under a Limit.AtOnce each permit is a record of the home, and is committed before its
// desk hears of it. So the keeper needs no election, majority or handover of its own.
//
// docs/maintainers/protocols/tasks.md has the invariant and its proof. lease.go is the desk's side of that, and book.go the
// keeper's. head.go says when the records may be incomplete, and slot.go how tries keep to a rate although their permits arrive
// unevenly.
//
// The [Broker] of a node owns the goroutines: one for each task name that has been used, one for the keeper, and one for each
// call under way. While no group has tasks or a pause, they sleep and send nothing.
package permits
