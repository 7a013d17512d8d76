// Package engine implements the Redis commands on keys, once for all callers: a single command, a
// transaction, a script and the Go client. It reads from a [Source] and returns the writes, so the
// caller decides whether and when they take effect.
package engine
