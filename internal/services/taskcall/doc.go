// Package taskcall is what package typed and the host must both know of a task: the [Policy] of its declaration, the
// [Try] in its context, and the [Remote] way to run it on a worker. It does no I/O and starts no goroutine.
package taskcall
