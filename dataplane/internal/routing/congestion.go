package routing

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// New work that needs a full link is refused before it runs. It would time out in the link's queue, and delay all that
// follows it until that does too. The leader of an exact partition does the same for the links to its followers.

// transactionHost is an optional interface of the local host.
type transactionHost interface {
	EndsTransaction(service uint32, cmd []byte) bool
}

// beginsWork reports whether the command o may be refused without harm: it is not a retry, a delivery of
// messages, or the end of a transaction.
func (o *operation) beginsWork() bool {
	switch {
	case o.ran, o.call.Flags&wire.CallDeliver != 0:
		return false
	case o.call.Flags&(wire.CallBatch|wire.CallRestore) != 0:
		return true
	}
	host, ok := o.r.Local.(transactionHost)
	return !ok || !host.EndsTransaction(o.service, o.call.Body)
}

// neededFullLink returns a node that the quorum needs, and that the effect would not reach in time; else "".
func (w *write) neededFullLink() (node ring.NodeID) {
	full := 0
	for _, replica := range w.nodes[:w.k] {
		if replica != w.r.Self && w.r.Trips.Flow(replica).TooFullFor(w.until) {
			node = replica
			full++
		}
	}
	if full == 0 {
		return ""
	}
	down := 0
	for _, replica := range w.nodes[:w.k] {
		if !w.r.Reachable(replica) {
			down++
		}
	}
	primaries := w.k - full - down
	copies := primaries
	if w.sloppy {
		copies += down // fallbacks may stand in for them
	}
	if primaries >= w.needPW && copies >= w.need {
		return ""
	}
	return node
}
