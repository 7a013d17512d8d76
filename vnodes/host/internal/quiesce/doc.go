// Package quiesce tells whether a slot takes part in an unfinished operation that spans partitions: a transaction, or
// a delivery of messages. Cuts, resizes and demotions wait until none does.
//
// Each kind of operation has an open record, which exists in some partition while one is under way; see
// vnodes.Spanner. A slot without open records is quiescent. That is read from the records and the log, so it needs no
// leader. Holding new operations, with slot.Table.HoldSpanning, only helps the slots to get there.
//
// The package starts no goroutine, and its functions may be called from any.
package quiesce
