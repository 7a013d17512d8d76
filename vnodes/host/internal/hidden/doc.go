// Package hidden is the keys of the records that the toolkit keeps among a service's own: its maps (package maps), and
// its timers, messages and tasks (the packages below deferred).
//
// A hidden record is written by a command like any other, so it is committed, replicated, moved and backed up with
// the command's effect. Its key begins with [Prefix], and the service's Tx neither shows nor accepts such keys.
//
// A record belongs to an [Owner], a key of the service, or else to its partition. A deferred call waits in a [Lane], a
// range of keys in the order of time. [Place] says where each record belongs in a ring of another size.
//
// The package knows no values, does no I/O and starts no goroutine.
package hidden
