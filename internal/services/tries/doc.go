// Package tries lists the tries of tasks that run on a node. A try belongs to its node, so it goes on when the lead of
// its partition changes, the partition moves, or the ring is resized.
//
// The [Table] is only in memory. A new leader asks the tables of all members which of its tasks still run (ask.go), and a
// node that is about to stop waits until its own table is empty (drain.go). A demotion waits for all tables (suspend.go).
// Each try has a [Pulse], which has its heartbeats and tells when they have stopped (pulse.go).
//
// The table owns the goroutines of the tries, and Close waits for them. Package deferred of the host says what they do.
package tries
