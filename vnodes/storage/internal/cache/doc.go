// Package cache keeps often read records of a disk's files, outside the Go heap. The page cache spends a whole page on
// each such record.
//
// Once the cache is full, a record is admitted on its second recent read, which keeps those that are read once from
// displacing others. A flush updates the records that it replaces. A store drops all of its own by changing the
// version in their [Key].
//
// The package starts no goroutine and reads no file.
package cache
