// Package timers sets and cancels a key's timers, and runs those that are due.
//
// A timer is a call in [hidden.Queue] that has a name. A key has one timer of each name, which [calls.Store] sees to.
// Whatever else waits for a time in this partition lies in the same queue, and [Step] finds it too: a failed call before
// its next try, a task's result, a map's chore.
//
// The functions run inside a command. They do no I/O and start no goroutine.
package timers
