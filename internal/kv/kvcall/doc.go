// Package kvcall is what the callers of the key/value service have in common: the Go client, and the API inside a node.
//
// [Options] make the call for a query or a command. An [Object] is the decoded reply to a read. A [Key] runs the
// operations that may take several requests, a delete and a conditional put, and a [Clearer] empties a bucket.
//
// The package starts no goroutine, and neither routes nor retries: its callers bring the functions that send.
package kvcall
