// Package archive keeps a cluster's history in a folder, and reads it back.
//
// An [Archive] is a log of numbered segments, and the bases beside it:
//
//	archive.json                            its id and format
//	log/000000012/000000012345.seg          a [Head], then the records that one [Round] found changed
//	base/000000012000-K3QZ7ABM/000001.seg   a part of a [Base] that was begun after segment 12000
//
// Every segment ends at a moment when no transaction was under way. The state at a segment is the base that its
// head names, merged by stamps with all later segments up to it: that is a [Plan].
//
// A segment is created only if its number is free, and names its cluster and the segment before. So the log cannot
// fork, and whoever appends fences the writer before. The log is the only index: a base counts once a head names it.
//
// An [Archiver] writes the archive. Every goroutine ends with the call that started it. The package knows neither a
// cluster nor what its records mean.
package archive
