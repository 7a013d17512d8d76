// Package taskcall is what package typed and the host must both know of a task: the [Policy] of its declaration, and the
// [Try] in its context. It does no I/O and starts no goroutine.
package taskcall
