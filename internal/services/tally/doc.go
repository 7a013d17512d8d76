// Package tally keeps a node's figures of timers, messages, tasks and runs of workflows, for metrics and status.
//
// Events are counted as they happen, and are lost with the process: tries by [Method], and runs by [Outcome]. What still
// waits is counted from the stored records of each slot, as a [Stock], so it shows again after a restart or on another
// replica. [Board.Report] combines both from memory.
//
// The package does no I/O and starts no goroutine.
package tally
