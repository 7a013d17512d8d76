// Package scan reads all records of a slot as bulk work: in time slices of the node's env.Pacer, so that requests come first.
//
// A [Scan] is for a reader that sends the records somewhere. Handoff, hints, the filling of a slot and a follower's
// catch-up use it through transfer.Scan, which packs them into chunks; folds and comparisons use it directly.
// A [Slice] is for a reader that has other things to do between two slices: a resize, and the sweep of expired records.
//
// Both run on their caller's goroutine, and see only durable records.
package scan
