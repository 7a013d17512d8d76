// Package store keeps the files of backups and archives.
//
// A [Store] holds files that are written once: a directory ([Dir]), an S3 bucket (package s3), or [Memory] in
// tests. A [Folder] is a path in a store, with the key of its files if they are encrypted. All code above this
// package uses folders, and so is the same for every store. A [Spool] holds what a command needs for a while.
//
// Of file formats the package knows only compression and items. It starts no goroutine.
package store
