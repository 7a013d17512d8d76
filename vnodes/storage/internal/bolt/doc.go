// Package bolt reads, writes and checks bbolt files without trusting them: damage is an error that wraps
// record.ErrCorrupt, never a panic or a wrong answer. It is the only package of the storage that imports bbolt.
//
// A store's file has two buckets, [Records] and [Meta]. The journal's has one bucket of values.
//
// A [Writer] makes a new file from sorted records. A [File] is an open one: a [Reader] finds and walks records, and a
// [Tx] updates them in place, or an [Appender] after the file's end. [Check], [PeekMeta] and [Salvage] need no open File.
//
// The package has no goroutine that outlives a call. It knows nothing of the log or of what the values mean, except
// that the state begins with the number of records.
//
// # Files
//
//	page.go                 the format, and the one decoder of pages
//	open.go, file.go        opening and closing, the meta values; the transaction that readers share
//	tx.go                   what transactions do
//	search.go               searching and walking the mapped file
//	loader.go               what keeps its page faults from stopping the process
//	lookup.go, inherit.go   lookups without the mapping, and their index
//	update.go               what keeps bbolt's own update safe
//	writer.go               sequential writing
//	append.go               updates that are written sequentially
//	runs.go                 reading nearby pages together
//	check.go                finding damage and rescuing records
package bolt
