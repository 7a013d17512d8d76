// Package system is what every floor needs of the operating system and the Go runtime.
//
// It hides differences between operating systems in file locking, replacement, syncing, memory, scheduling and errors.
// Windows is supported for development only: by its documentation it gives the same guarantees, except for SyncDir.
//
// It also has the one way to wait (Sleep, Backoff), to draw jitter and IDs (Stream), and to own goroutines (Group). It
// starts none by itself.
package system
