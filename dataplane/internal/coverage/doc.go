// Package coverage reads all partitions of a service, or all records of one partition.
//
// A [Coverage] reads each partition from enough replicas to see every acknowledged write, and from the nodes that keep
// hints for it. Each of those is a source of items in key order, local or on a stream. A merge yields each key once. If
// a source fails, Cover resumes after the last key from other replicas.
//
// A query's goroutines end before its call returns. The Coverage owns one more for each query of a client, and Close
// waits for those. It never writes, and buffers at most a chunk for each source.
package coverage
