// Package tail notes which keys of a vnode change, so that a slot can be copied while it takes writes.
//
// A reader calls [Start], syncs the store, and scans it. Every write is then in the scan or in the [Tail]. It goes on
// by taking the tail's keys and reading their records, until few are left. Handoff, resize and repair work this way.
//
// The package starts no goroutine, and its functions may be called from any.
package tail
