// Package exchange brings tries (attempts of tasks) and workers together. Package work has the protocol that a worker speaks.
//
// A worker may ask any node, and a try can begin only on its partition's leader. There a [StandIn] waits for the worker,
// in place of the task's function. So each node has an [Exchange], and they talk to each other:
//
//	worker ── poll ───→ any node ── take ────→ leader: StandIn claims the task, and is handed over
//	                             ←─ notice ──   "I have so many tries of these kinds"
//	                             ── notice ─→   "my workers ask for these kinds"
//	worker ── report ─→ any node ── report ──→ the node that has the StandIn
//	worker ── command → any node ── router ──→ leader
//
// Nothing here is stored, and no node coordinates. Notices are hints: a wrong one costs an empty take, or a delay until
// the next. What counts is the claim in the task's record, which names the only valid try: see handle.go. If the link
// between two nodes is broken, a third passes their requests on: see call.go.
//
// Two fast paths make short tries cheap. Reports may share a request: see shared.go. The answer to a last report may bring the
// worker's next try: see sequel.go.
//
// The exchange owns one goroutine that repeats its notices, and one for each notice under way. It starts none until it
// has heard of a worker.
package exchange
