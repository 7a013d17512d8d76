package routing

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/slowcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// kv answers at once, so a late reply means that a node is in trouble. An author's handler may just be slow, and would be
// no faster on another node. So such a call gets all of its time at one node, and a query is hedged only if that node
// also leaves a ping unanswered.

// mayBeSlow reports whether the operation runs a handler that has not promised to be quick.
func (o *operation) mayBeSlow() bool {
	return o.call.Flags&(wire.CallDeliver|wire.CallRestore) == 0 && o.r.mayBeSlow(o.service)
}

func (r *Router) mayBeSlow(service uint32) bool {
	local, ok := r.Local.(slowcall.Host)
	return ok && local.HandlersMayHang(service)
}

// awaitsHandler reports whether one node gets all of the operation's time, because its handler may be slow.
func (o *operation) awaitsHandler() bool {
	return o.mayBeSlow() && (o.op == wire.OpQuery || !slowcall.Urgent(o.deadline.Sub(o.began), o.r.Trips))
}

// timedOut reports whether code says that a handler has had as much time as any try could give it.
func (o *operation) timedOut(code wire.Code) bool {
	return code == wire.Deadline && o.mayBeSlow() && (o.tryTimedOut || slowcall.TimedOut(o.began, o.deadline))
}

// pings has at most one ping under way to each node, however many queries wait for that.
type pings struct {
	mu   sync.Mutex // held for a few instructions
	sent map[ring.NodeID]time.Time
}

// begin returns for how long a ping to node has been under way. If none is, the caller must send one, and then call end.
func (p *pings) begin(node ring.NodeID) (waited time.Duration, underWay bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if sent, ok := p.sent[node]; ok {
		return time.Since(sent), true
	}
	p.sent[node] = time.Now()
	return 0, false
}

func (p *pings) end(node ring.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.sent, node)
}

// probe reports whether node is too late with a ping for a query of that age. It pings the node for the next probe.
func (r *Router) probe(node ring.NodeID, age time.Duration) (silent bool) {
	if node == r.Self {
		return false
	}
	waited, underWay := r.pings.begin(node)
	if !underWay {
		deadline := time.Now().Add(r.Trips.WaitFor(node, time.Second, roundtrip.Call))
		r.Peers.Send(node, wire.Header{Op: wire.OpPing}, nil, deadline, func(wire.Frame, error) { r.pings.end(node) })
	}
	return waited >= slowcall.PingTime(r.Trips.WaitFor(node, hedgeAfter-2*hedgeSlack, 2), age-waited)
}

// probeReplicas reports whether enough of the replicas that the read has asked are responsive. An avoided node
// is not, whatever its pings say: its disk may be the cause.
func (q *read) probeReplicas() (enough bool) {
	q.mu.Lock()
	asked := q.order[:q.next]
	hedged := q.want - q.need
	q.mu.Unlock()
	silentNodes := 0
	for _, i := range asked {
		node := q.slots[i].Node
		if q.isFallback(int(i)) {
			node = q.fallbacks[i]
		}
		if silent := q.o.r.probe(node, time.Since(q.o.began)); silent || q.o.r.Avoided(node) {
			silentNodes++
		}
	}
	return silentNodes <= hedged
}

// serveHealthCheck answers a client's OpPing that names a service. The client waits for a query, and asks another node
// too if this one is cut off from the majority of the partition's replicas.
func (r *Router) serveHealthCheck(in Inbound) {
	g := r.Rings.Ring()
	info, known := r.Local.Service(in.Service)
	if !known || int(in.Partition) >= g.Q() {
		in.To.Reply(wire.BadRequest, r.Epoch(), message("this node knows no such service or partition"))
		return
	}
	replicas := g.Replicas(ring.Partition(in.Partition), info.N)
	reached := 0
	for _, x := range replicas {
		if !r.Reachable(x.Node) {
			continue
		}
		if silent := r.probe(x.Node, 0); !silent {
			reached++
		}
	}
	if reached < ring.Majority(len(replicas)) {
		in.To.Reply(wire.Unavailable, r.Epoch(), message("this node reaches %d of %d replicas", reached, len(replicas)))
		return
	}
	in.To.Reply(wire.OK, r.Epoch(), nil)
}
