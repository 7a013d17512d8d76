// Package restore brings maps, timers, messages and tasks back from a backup, and says in which order.
//
// A hidden record of a backup is not copied, but made again by what has made it. So a map's header, the names of
// timers and the counts of calls fit the cluster that is restored into, whatever that holds and however many
// partitions it has.
//
// The package does no I/O and starts no goroutine.
package restore
