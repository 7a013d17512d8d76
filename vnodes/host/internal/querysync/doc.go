// Package querysync coordinates the queries that run beside a vnode's worker with that worker. A [Lock] keeps them from a
// vnode that is being closed, a [Stop] ends the reads of one whose caller has gone, and [Ranges] keeps commands from
// overlapping one that reads a range. The package knows no vnode, and starts no goroutine.
package querysync
