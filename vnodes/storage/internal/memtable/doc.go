// Package memtable holds the records of a store that are in the log but not in its file yet.
//
// A [Table] has, for each key, the newest [Version] and those that readers see until that is durable. An [Excerpt] is
// a sorted copy of a range, for scans. All tables of a disk take their memory from one [Pool].
//
// A key can be marked. The store marks those that it has counted into its digest.
//
// A Table has no lock: its store's lock guards it, and readers must copy what they keep. The package starts no
// goroutine and does no I/O.
package memtable
