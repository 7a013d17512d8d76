// Package record is what a run stores in the maps of its key: its [Origin], its [Header], the journal of its [Step]s, its
// batches and its unread signals. A [Store] reads and writes them in one command, in either layout.
//
// The package calls no workflow function and starts no goroutine.
package record
