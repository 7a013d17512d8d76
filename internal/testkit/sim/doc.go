// Package sim simulates machines, their network and their disks, in the virtual time of testing/synctest.
// It knows nothing of nodes: package testcluster runs those on it.
//
// A [World] has machines. A [Machine] has an address, a directory and a wall clock, and runs one [Process] at
// a time, which is both the network and the file system of the code under test.
//
// What is modelled:
//
//   - TCP: ordered streams with delay, bounded buffers, half-close, resets, and retransmission with
//     exponential backoff. UDP: delay, reordering and loss.
//   - Distance, as a [Geography], and the bandwidth of a [Link], which its connections share equally. A dial takes a round trip.
//   - Disks: the files are real, since bbolt maps them, but their syncs are not. What is written or renamed through
//     the Process is lost at a power failure unless it was synced. Commits of the log take time, and may be torn.
//   - A disk's [Capacity]: commits, flushes and other writes share one queue. A flush also costs an operation for each
//     record, as in a file far larger than memory. Other reads are free.
//
// What is not:
//
//   - Writes that bypass the Process (bbolt's, and small files that are replaced whole) take no other time, do
//     not fail, and count as synced. So a power failure never falls into one. Raft's log is an exception: it
//     calls [Process.AwaitWrite], so its writes take time and may hang or fail.
//   - A paused machine neither sends, receives nor commits, but its timers still fire. Code that measures
//     pauses calls [Process.AwaitRunning].
//   - TCP's slow start and congestion control: a connection has its share of the bandwidth at once.
//   - Monotonic clocks run at one rate, and computing takes no time.
//
// The seed fixes the delays, and Ringcore's own jitter and IDs. It fixes neither the order of goroutines nor the jitter
// of raft and memberlist, so a run does not replay exactly.
package sim
