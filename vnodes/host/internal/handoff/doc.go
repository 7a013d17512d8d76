// Package handoff carries out the sessions of a ring change: it moves, swaps, adds and drops slots. Raft decides how
// a session ends; a source and a target only make sure that either outcome loses nothing.
//
//	source                                  target
//	fold       sends all records            stages them in a file of the session
//	tail       sends what has changed
//	seal       holds writes, sends the rest verifies the digest, and notes that it is ready
//	propose    notes that, asks raft
//	conclude   answers MOVED                installs the ring: the [Arrival] becomes the slot's file
//	clean      deletes its file once the new replicas confirm that they serve
//
// A broken stream resumes where it was. After a restart, the journal's notes say what was proposed and what is ready.
// A drop merges the records into the replicas that stay, and an add is filled by package repair. The target also
// receives the records that others send with transfer.Push, such as hints. protocol.go draws the stream.
//
// [Needs] is all that the package uses of the other parts. A session runs as one job per partition, which alone uses
// its outbound; a stream's receiver owns what it stages until it parks that in the staging table.
package handoff
