// Package calls is what timers, messages and tasks have in common: each is a [Call], a hidden record that waits in a lane.
//
// A [Store] is a partition's calls as one command sees them. It keeps their counts and the names of timers in step with
// the records. Whatever runs a call deletes it in the same command, so it takes effect once. A call that fails is stored
// again for a later try, and in the end it is parked.
//
// The functions take a Tx that shows hidden records. They do no I/O and start no goroutine.
package calls
