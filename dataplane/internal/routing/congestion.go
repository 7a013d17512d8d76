package routing

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// New work waits for room before it is forwarded over a full link; see package backlog. The vnode that runs it does the
// same for the links to the other replicas.

// directPath is the link to one node.
type directPath struct {
	links *roundtrip.Table
	node  ring.NodeID
}

// Bottleneck implements backlog.Path.
func (p directPath) Bottleneck() *backlog.Window { return p.links.Window(p.node) }

// mayWaitFor reports whether o is new work, and the link to node may be full.
func (o *operation) mayWaitFor(node ring.NodeID) bool {
	links := o.r.Trips
	if o.op != wire.OpCommand || links == nil {
		return false
	}
	free := links.Queue.Idle() && links.Window(node).HasRoom()
	return !free && o.ticketFor(o.ran).BeginsWork()
}

// sendWhenRoom is sendNow, once the link has room.
func (o *operation) sendWhenRoom(node ring.NodeID, flags wire.Flags, body []byte, answered answerFunc) {
	c := &backlog.Command{Ticket: o.ticket, Path: directPath{o.r.Trips, node}, Bytes: int64(wire.HeaderSize + len(body)), Onward: true}
	if o.lastCode == wire.Overload { // another coordinator is worth a try only over a free link
		now := time.Now()
		c.Ticket.SetDeadline(now, now, 0)
	}
	obey := func(verdict backlog.Verdict) {
		switch {
		case verdict == backlog.Wait:
		case verdict == backlog.Refuse:
			answered(node, wire.Overload, 0, []byte(o.r.Trips.Refusal(c.Bottleneck())))
		case o.Forsaken(), o.exact && o.stalled(): // its caller may have retried it during the wait
			o.endAbandoned()
		default:
			o.sendNow(node, flags, body, answered)
		}
	}
	c.OnVerdict = func(verdict backlog.Verdict) {
		obey(verdict)
		if verdict == backlog.Go {
			c.Done()
		}
	}
	obey(o.r.Trips.Queue.Ask(c))
}

// spares reports whether the effect for node should become a hint: its link is far behind, and the other nodes make the
// quorum. The link then stays free for the calls that need it.
func (w *write) spares(node ring.NodeID, nodes []ring.NodeID) bool {
	if !w.r.Trips.Flow(node).Outrun() || w.readable > 0 {
		return false
	}
	others := 0
	for _, other := range nodes {
		flow := w.r.Trips.Flow(other)
		keepsUp := flow.Live() && !flow.Outrun()
		if other == w.r.Self || keepsUp {
			others++
		}
	}
	return others >= max(w.need, w.needPW)
}
