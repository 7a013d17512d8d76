// Package operator is the commands with which an operator parks, retries or drops a deferred call.
//
// [Withdraw], [Unpark] and [Probe] make a command, and [Run] runs it in the call's partition. The package does no I/O and
// starts no goroutine.
package operator
