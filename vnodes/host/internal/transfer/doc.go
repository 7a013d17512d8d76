// Package transfer carries records between the slots of different nodes, for all parts of a host.
//
// A stream has a connection of its own. The node that dials holds a [Pipe], and the other an [Inbound].
// Records travel in chunks, which a [Chunker] fills: the dialling side pushes them with Pipe.Chunk,
// or pulls them with Pipe.Receive. [Scan] sends a whole slot and [TakePaced] takes its chunks, both as bulk work.
// [Push] and [Confirm] are the exchanges that several parts need.
//
// A [Job] is one such piece of work with its [Progress]. [Jobs] runs them as tasks of the env, and lists them.
// Large ones wait in a [Queue].
package transfer
