// Package backlog shares a full network link or commit log fairly between those who send over it.
//
// A connection is first in, first out. Once bytes are queued on it, they delay everything behind them, and cannot be taken
// back. If one caller queues ten seconds' worth of large values, every other caller's small write waits ten seconds, times
// out, and may still take effect. So the waiting must happen earlier, while a command has not run yet and can be reordered
// or refused without harm.
//
// A [Window] is a congestion window: it measures one connection, and admits only as many bytes as keep it busy. A [Disk]
// does the same for a commit log. A [Command] that finds no room waits in a [Queue], which serves keys and callers by fair
// queueing, and refuses a command that can no longer finish in time. Package waiting has the rules that this queue shares
// with the others of a node.
//
// The package starts no goroutine. A wait ends on the goroutine that finds room: one that reports an arrival, one that
// asks, or a timer's.
package backlog
