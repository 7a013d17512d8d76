// Package rounds is the stream in which a cluster hands its changes to an archive or a backup.
//
// A [Round] has the records that have changed since the one that its [Cursor] names, with stamps and tombstones. Its
// [Head] describes the cluster. A partition of a base has the same form. The stream is a sequence of wire blocks:
//
//	'H' Head | any number of: 'P' Part, then its items in key order | 'R' Round | 'E'
//
// A partition may have several parts, and a record may come again, also in an older version: readers merge.
//
// The package knows no cluster, and starts no goroutine.
package rounds
