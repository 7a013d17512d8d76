// Package paging reads a coverage query a page at a time, in the order of keys.
//
// A header.Window asks each replica for a few items from a key on. A replica that has more ends with a stop, an item which
// says that it has sent nothing from that key on. Below the lowest stop the answer is complete, and [Read] keeps only
// that. A cursor is the key at which the next page begins, so it is valid on any node and in a ring of any size.
//
// The package starts no goroutine.
package paging
