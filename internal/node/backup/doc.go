// Package backup is a node's part of a backup, an archive or an export.
//
// A [Source] reads partitions (backup.go, export.go) and the rounds of changes since (rounds.go), and commits how far the
// archive has come (archive.go). It writes only to its caller: the files are the work of the command line, through
// internal/backup.
package backup
