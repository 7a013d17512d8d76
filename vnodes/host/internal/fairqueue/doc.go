// Package fairqueue decides in which order the calls of a vnode run, and which are refused. It is pure: times are
// arguments, and nothing is safe for concurrent use.
//
// The calls of one key form a line, which is first in, first out. Lines take turns by the time that they have used. A line
// of an end user's calls shares one turn with that user's other lines:
//
//	root ─┬─ line
//	      ├─ line
//	      └─ user ─┬─ line
//	               └─ line
//
// So a user gains nothing by calling many keys, nor a key by having many users. For a call without an end user, its
// connection may stand in. queue.go has the lines, flow.go the turns, and refusal.go the rule for what may wait. Nobody
// declares what a call costs: costs.go learns it.
package fairqueue
