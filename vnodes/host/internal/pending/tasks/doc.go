// Package tasks stores and cancels tasks, picks those that are to run, and takes their outcomes.
//
// A task is a call in [hidden.Tasks] that runs outside any command, on the leader that starts it. Its record stays until a
// [Step] takes its [Outcome]. So a task runs at least once, and its result takes effect exactly once. A failure or a
// cancel moves the record, so a try counts only while the record is under the key that it had at the try's start,
// and no other try has claimed it. A try that outlasts its node's lead reaches the new leader by a [Relay].
//
// The functions run inside a command. They do no I/O and start no goroutine: package deferred runs the tasks.
package tasks
