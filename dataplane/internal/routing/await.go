package routing

import (
	"context"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A wire.OpAwait is no operation: it lasts for minutes, so it is not counted in the load or the meter, and is neither
// hedged nor retried. It goes to the partition's leader, or to its only replica.

// Waits cost a node at most maxWaitBytes, which is enough for 100,000 short ones, or an eighth of its memory.
const (
	maxWaitBytes = 256 << 20
	waitOverhead = 2 << 10 // bytes beside two copies of the call
)

// waits is what the waits of a router share.
type waits struct {
	bytes  atomic.Int64
	open   context.Context // ends with LastCalls
	cancel context.CancelFunc
}

// wait is one wire.OpAwait. One attempt runs at a time.
type wait struct {
	r         *Router
	ctx       context.Context
	service   uint32
	call      wire.Call
	forwarded bool // by another node, which looks for the leader
	ring      *ring.Ring
	part      ring.Partition
	slots     []ring.Replica
	tried     uint8 // bit i: the node in slot i
	finish    func(code wire.Code, body []byte)
}

// Await runs a wire.OpAwait that has come from a node, or else from "". to is answered once, at the latest soon after
// ctx ends. call must not change until then.
func (r *Router) Await(ctx context.Context, service uint32, call wire.Call, from ring.NodeID, to wire.Replier) {
	size := waitOverhead + 2*callSize(&call)
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(r.waits.open, cancel)
	w := &wait{r: r, ctx: ctx, service: service, call: call, forwarded: from != "", ring: r.Rings.Ring()}
	w.finish = func(code wire.Code, body []byte) {
		stop()
		cancel()
		r.waits.bytes.Add(-size)
		to.Reply(code, r.Epoch(), body)
	}
	switch info, ok := r.Local.Service(service); {
	case r.waits.bytes.Add(size) > min(maxWaitBytes, memory.Allowed()/8):
		w.finish(wire.Overload, message("too many subscribers wait at this node"))
	case callSize(&call) > wire.LongBody: // it would hold its share of the budget for long messages
		w.finish(wire.NotSupported, message("a query of over %d bytes cannot wait", wire.LongBody))
	case !ok:
		w.finish(wire.BadRequest, message("this node knows no such service"))
	case info.N > 1 && !info.IsExact(call.Bucket), r.AwaitHere == nil, r.AwaitAt == nil:
		w.finish(wire.NotSupported, message("service %s has no leader to wait at", info.Name))
	default:
		w.part = w.ring.Locate(call.Bucket, call.Key)
		w.slots = w.ring.Replicas(w.part, info.N)
		w.ask(w.first())
	}
}

// first returns the node that most likely leads; "" if this one has no idea.
func (w *wait) first() ring.NodeID {
	if w.r.Follows != nil && !w.forwarded {
		if leader := w.r.Follows(w.service, w.part); leader != "" {
			return leader
		}
	}
	return w.r.Self
}

// ask has node wait if that is worth a try, else the first replica that is.
func (w *wait) ask(node ring.NodeID) {
	i := cluster.SlotIndex(w.slots, node)
	preferred := leaders.Of(w.r.Local).Slots(w.part, w.slots)
	for next := 0; i < 0 || !w.worthAsking(i); next++ {
		if next == len(w.slots) {
			w.finish(wire.Unavailable, message("no leader of partition %d could be reached", w.part))
			return
		}
		i = preferred[next]
	}
	w.tried |= 1 << i
	h := requestHeader(wire.OpAwait, 0, w.service, w.ring, w.part)
	node = w.slots[i].Node
	if node == w.r.Self {
		w.r.AwaitHere(w.ctx, &wire.Request{Op: h.Op, Service: h.Service, Partition: h.Partition, Gen: h.Gen, Epoch: h.Epoch, Call: w.call, Replier: w})
		return
	}
	w.r.AwaitAt(w.ctx, node, h, wire.AppendCall(nil, &w.call), func(f wire.Frame, err error) { w.Reply(cluster.Outcome(f, err)) })
}

func (w *wait) worthAsking(i int) bool {
	node := w.slots[i].Node
	return w.tried&(1<<i) == 0 && !w.slots[i].CatchingUp && (node == w.r.Self || !w.forwarded && w.r.Up(node))
}

// Reply takes a replica's answer.
func (w *wait) Reply(code wire.Code, _ uint64, body []byte) {
	if code == wire.NotLeader && !w.forwarded {
		w.ask(ring.NodeID(body))
		return
	}
	w.finish(code, body)
}
