// Package wal is the commit log that all stores of a node share: bytes in, a position
// out, one sync for all.
//
// [Log.Append] adds an entry to a stream and returns its [Position] at once. One goroutine
// writes and syncs everything appended since its last sync (group commit), then runs the
// entries' callbacks in order. [Log.Trim] discards a prefix of the log. [Open] replays the
// rest: it tells a torn tail, which it drops, from [Damage], which it reports together with
// the stream that lost an entry.
//
// The package does not interpret payloads. format.go describes the files.
package wal
