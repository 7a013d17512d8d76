// Package follow turns a query into the sequence of its replies, for nodes and clients alike.
//
// A [Source] runs the query in two ways. Query is the ordinary one, which finds or elects a leader and retries. Await
// is one attempt to wait at the leader for another reply. [Replies] waits for as long as that works, and else pauses
// and queries; so where nothing can wait, it polls.
//
// The package starts no goroutine: a subscriber runs on that of its reader.
package follow
