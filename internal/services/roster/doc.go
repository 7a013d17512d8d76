// Package roster is a replica's in-memory index of its workflow runs. With it, a listing reads only the runs that it
// shows, and those for which the header (the record with a run's summary) does not say whether they need an operator's
// attention.
//
// A [Roster] counts the runs of each [Class], and lists the keys of the newest, as far as its memory allows. It follows
// from the runs' headers alone, and is never stored. So it costs a run no record, and is right whichever release, move or
// restore has written them. A [Query] asks it which runs a listing must read.
//
// The package does no I/O, and starts no goroutine.
package roster
