// Package fairqueue decides in which order the calls of a vnode run, and which are refused. It is pure: times are
// arguments, and nothing is safe for concurrent use.
//
// The calls of one key form a line, which is first in, first out. The caller that has used least of the worker's time
// is served next, and among that caller's lines, the one that has used least:
//
//	root ─┬─ caller ─── line
//	      └─ caller ─┬─ line
//	                 └─ line
//
// So a caller gains nothing by calling many keys, nor a key by having many callers. queue.go has the lines, flow.go the
// order, and refusal.go the rule for what may wait. Nobody declares what a call costs: costs.go learns it. While all that
// waits is done in a moment, the order does not matter, and short.go saves the work of sorting calls into lines.
//
// Package internal/waiting has the rules that this queue shares with the others.
package fairqueue
