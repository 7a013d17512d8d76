// Package system hides differences between operating systems in file locking, replacement, syncing,
// memory, scheduling and errors. Windows is supported for development only: by its documentation it gives the same guarantees,
// except for SyncDir.
package system
