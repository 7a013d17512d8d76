// Package maps stores a key's maps: ordered entries, each a hidden record of its own.
//
// A [Map] is one of them as a call sees it. Its header says which ranges are deleted. Chores, which are deferred calls,
// remove the records of those ranges and the entries that have expired. A [Sieve] keeps deleted entries out of a restore.
//
// The functions take a Tx that shows hidden records. They do no I/O and start no goroutine.
package maps
