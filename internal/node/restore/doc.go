// Package restore is a node's part of a restore.
//
// A [Target] takes the records that internal/backup/restore sends, places them in this cluster's ring, and stores them in
// batches. Those of a backup get new stamps (restore.go). Those of an archive keep theirs (import.go), in a restore and
// on a standby alike.
package restore
