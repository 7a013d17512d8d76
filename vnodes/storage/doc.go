// Package storage keeps the records of a node's vnodes: durable, ordered by key, in one
// [Store] per vnode. It knows nothing of rings, replicas or requests.
//
// [Storage] and [Store] are the contract. [MemoryStorage] is its smallest implementation.
// [Disk] is the durable one, with a commit log (package wal) shared by all stores, and a
// memtable and a bbolt file for each:
//
//	Append ─┬─▶ log ─ group commit ─▶ done
//	        └─▶ memtable ─ flush ─▶ bbolt file ─▶ log trimmed
//
// A [Journal] holds the node's own durable keys. A [Tree] summarizes a store for anti-entropy.
//
// # Files
//
//	storage.go              the contract
//	writes.go               a batch of records: its encoding, limits and digests
//	format.go               what a store's file holds besides records
//	disk*.go, recovery.go   Disk: opening, log replay, stores by name, free space
//	diskstore*.go           one store: append, read, scan, digest; Mirrored, for the consensus log
//	flusher.go, flush*.go   when a memtable is flushed, and how; watchlist.go has the stores that may need it
//	filler.go               bulk load of a slot's copy, bypassing log and memtable
//	replace.go              one store takes the place of another
//	damage.go               finding damage and rescuing records; scrub_rotation.go picks the files to check
//	notes.go                what vouches for each file; incomplete.go finds the stores that lack writes at a start
//	swapped.go              files that are deleted or replaced under a running Disk
//
// # Parts
//
//	wal, vfs                the commit log; the file system
//	internal/record         the stored form of a record
//	internal/memtable       records that are not in the file yet
//	internal/bolt           bbolt files: reader, writer and checker
//	internal/cache          often read records of the files
package storage
