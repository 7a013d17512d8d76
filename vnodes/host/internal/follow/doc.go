// Package follow answers followed queries: a subscriber waits at the leader, or at the only replica, until the reply
// to its query differs from the one that it has.
//
// Each vnode has its [Queries]. The subscribers of one bucket, key and body share a query, which is run for all of them:
//
//	due ─it is begun→ running ─some have that reply→ idle ─a write to its reads, its time, a new gate or leader→ due
//
// A write wakes a query when queries can see it. With a log that is at its commit, which the log reports with
// Queries.Committed. Without one it is when the append is durable (wake.go).
//
// One task begins the due queries of a vnode, as ordinary reads, and ends when none is left (run.go). Different queries
// run beside each other, and the runs of one query follow each other.
package follow
