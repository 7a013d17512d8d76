// Package archive keeps a cluster's history in a folder, and reads it back.
//
// An [Archive] is a log of numbered segments, and the bases beside it:
//
//	archive.json                            its id and format
//	log/000000012/000000012345.seg          a [Head], then the records that one [Round] found changed
//	base/000000012000-K3QZ7ABM/000001.seg   a part of a [Base] that was begun after segment 12000
//	keys/MZXW6YTBOI2DKNRX.json              the keys that it is encrypted to, if any
//
// Every segment ends at a moment when no transaction was under way. The state at a segment is the base that its
// head names, merged by stamps with all later segments up to it: that is a [Plan].
//
// A segment is created only if its number is free, and names its cluster and the segment before. So the log cannot
// fork, and whoever appends fences the writer before. The log is the only index: a base counts once a head names it.
//
// An [Archiver] writes the archive, and audits it: if the newest state has lost a file, it stores a new base. A [Survey]
// says which moments still have their files, and a [Stretch] is a row of those without a gap in time.
//
// Every goroutine ends with the call that started it. The package knows neither a cluster nor what its records mean.
package archive
