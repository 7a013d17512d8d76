// Package raftfiles keeps raft's entries, term, vote and snapshot in one folder, and trusts none of its files.
//
// hashicorp/raft assumes a perfect disk. It applies whatever an entry says and passes that on to its followers, and it
// panics if an entry cannot be read. So raft never reads the files. [Open] reads them once, verifies them, and keeps the
// content in memory, from where a [Folder] answers all reads. A write goes to the files first, and then to memory. That
// costs little, since the log has about 2,000 small entries and the snapshot is one State.
//
// Damage therefore has only two outcomes. If Open finds it, the folder is lost as a whole ([ErrLost]): a part of a log
// cannot say what the rest had promised. If it happens later, [Folder.Check] writes the files anew from memory.
//
// # Checksums
//
// The files are those of raft-boltdb and of raft's FileSnapshotStore, which releases without checksums must still read and
// write. So each checksum lies within the value that it protects, in a place that those releases ignore:
//
//	an entry             in Log.Extensions, which raft replicates unread
//	term and vote        after the value; a number is read from its first 8 bytes
//	a snapshot           in one more field of meta.json, which has the checksum of state.bin
//
// Such a release replaces a value together with its checksum, so none goes stale. Open accepts a value without one, and
// adds it. To such a release, the candidate of a vote with a checksum looks like an unknown node: it merely does not
// repeat its vote within that term.
//
// The package starts no goroutine. A Folder is safe for concurrent use.
package raftfiles
