// Package vfs is the file system as the storage engine uses it. [FS] lets tests substitute
// a disk that fails, stalls or loses unsynced writes. [OS] is the real one, with the
// platform's fastest way to write and sync.
package vfs
