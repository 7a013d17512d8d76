// Package leading calls WhileLeading of the vnodes that have it, on each partition's leader. The protocol is in
// docs/maintainers/protocols/leading.md.
//
//	leading.go   the [Part], whose one goroutine decides where a call should run
//	duty.go      one vnode's state: whether a call runs, and what keeps the next from beginning
//	tenure.go    one call, from the commit of its token until it has returned or is abandoned
//	caller.go    the calls that it makes through its Leadership
//	memory.go    whether the vnode's memory is saved, and the report of its loss
//	requests.go  asks all members to resign before a planned event, and answers them
//	search.go    has a leader elected where there is none
//	results.go   how the hook Lead has ended in this node's slots, for the status and the readiness check
//
// A host without such a service has neither goroutines nor state here. The host waits for all goroutines through
// env.Env.Tasks, except for those of calls that were abandoned.
package leading
