package routing

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Forsaken reports whether a blind command is abandoned and must not be run or retried: its caller is
// gone, this node is stopping, or the process or link stalled long enough for the caller to give up. The
// caller then retries elsewhere, and a late run here would overwrite newer writes with a fresh stamp. It
// is safe for concurrent use.
func (o *operation) Forsaken() bool {
	return o.blind && (o.r.last.Load() || o.stalled() || o.nearlyLate())
}

// nearlyLate reports whether a remote caller's own deadline may have passed. The one here is later, by rounding
// and by the shortest time in transit, neither of which is known. So the last sixteenth of the timeout goes unused.
func (o *operation) nearlyLate() bool {
	return o.origin != nil && time.Until(o.deadline) < o.deadline.Sub(o.began)/16
}

// stalled reports whether a remote caller may have given up on this node and retried elsewhere.
func (o *operation) stalled() bool {
	return o.origin != nil && (o.delayed || o.origin.Gone(o.began))
}

// endAbandoned ends an operation that its caller has abandoned.
func (o *operation) endAbandoned() {
	switch {
	case o.r.last.Load():
		o.giveUp()
	case !o.stalled():
		o.lastCode = cmp.Or(o.lastCode, wire.Deadline)
		o.expire()
	case o.ran:
		o.finish(wire.Maybe, message("command not retried: its caller was gone, or the node or its connection was paused"))
	default:
		o.finish(wire.Deadline, message("command dropped: its caller was gone, or the node or its connection was paused"))
	}
}
