// Package background is what the host and the storage share for work that no caller waits for.
//
// A [Budget] paces the reads of the scrub, expiry, comparisons and compaction. A [Schedule] tells which keys of a
// store may have expired, so that a sweep reads only those. The package starts no goroutine.
package background
