// Package meter keeps the statistics of a node's client requests.
//
// A [Meter] has [Requests], totals and a latency histogram for each service since the start, and [Traffic], the counts
// by bucket, a sample of keys and the slowest requests of one period. It has no goroutine, its memory is bounded, and
// a request never waits for it.
package meter
