// Package storagetest has the test helpers that packages host, storage and wal share:
// file systems that fail, stall or fill up, and ways to damage files.
package storagetest
