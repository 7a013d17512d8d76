package routing

import (
	"net"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/metadata/ring"
)

// maxBatchReply is the size from which a leader leaves the other queries of a batch unanswered.
const maxBatchReply = 256 << 10

// readBatch is the queries of a window that go to one leader in one request. The leader answers
// those that need no waiting.
type readBatch struct {
	w       *window
	node    ring.NodeID
	queries []batchedCall
	few     [12]batchedCall // backs queries
}

// read begins the queries from one index up to another.
func (w *window) read(t *route, from, to int) {
	batches := make([]*readBatch, 0, 8)
	for i := from; i < to; i++ {
		c := &w.calls[i]
		p := t.ring.Locate(c.Bucket, c.Key)
		if span := w.startSpan(i); span != nil {
			w.run(i, span)
		} else if w.refused.Load() {
			w.runAlone(i)
		} else if node := t.remoteLeader(p, c); node != "" {
			batches = w.addQuery(batches, node, batchedCall{uint16(i), uint16(p)})
		} else if w.r.Off.Has(fastpath.ReadNow) {
			w.runAlone(i)
		} else if a := t.read(p, w.queryKey(c), c.Body, true); a.ended {
			w.answer(i, a, w.age())
		} else {
			w.runAlone(i)
		}
	}
	for _, b := range batches {
		b.send(t)
	}
}

// queryKey copies a key that the reply might refer to, since the caller may reuse its memory.
func (*window) queryKey(c *wire.Call) []byte {
	if c.Flags&wire.CallBatchable != 0 {
		return c.Key
	}
	return slices.Clone(c.Key)
}

// remoteLeader returns the node to which query c of partition p can go in a batch, or "".
func (t *route) remoteLeader(p ring.Partition, c *wire.Call) ring.NodeID {
	if !t.batchable(c) || t.r.Off.Has(fastpath.ReadBatches) {
		return ""
	}
	slots := t.ring.Replicas(p, t.info.N)
	switch {
	case len(slots) > 0 && cluster.SlotIndex(slots, t.r.Self) < 0:
		return slots[0].Node // it normally leads
	case t.call.Stale() || t.r.Follows == nil:
		return ""
	}
	return t.r.Follows(t.service, p)
}

func (w *window) addQuery(batches []*readBatch, node ring.NodeID, q batchedCall) []*readBatch {
	for _, b := range batches {
		if b.node == node {
			b.queries = append(b.queries, q)
			return batches
		}
	}
	b := &readBatch{w: w, node: node}
	b.queries = append(b.few[:0], q)
	return append(batches, b)
}

func (b *readBatch) send(t *route) {
	w := b.w
	if !w.r.Up(b.node) || w.r.Draining(b.node) {
		b.answered(wire.Frame{}, net.ErrClosed)
		return
	}
	h := wire.Header{Kind: wire.KindRequest, Op: wire.OpQuery, Service: w.service, Epoch: uint64(t.ring.Epoch)}
	until := w.began.Add(w.deadline.Sub(w.began) / 2) // leaves time to ask others
	w.r.Peers.Send(b.node, h, b.encode(t.call), until, b.answered)
}

// encode returns the request's body. A single query goes as itself, so that it may wait at the leader.
func (b *readBatch) encode(head wire.Call) []byte {
	first := &b.w.calls[b.queries[0].index]
	if len(b.queries) == 1 {
		head.Key, head.Body, head.Flags = first.Key, first.Body, 0
		return wire.AppendCall(make([]byte, 0, head.Size()), &head)
	}
	head.Key, head.Body, head.Flags = nil, nil, wire.CallBatch
	body := wire.AppendCall(make([]byte, 0, head.Size()+len(b.queries)*(4+len(first.Key)+len(first.Body))), &head)
	for _, q := range b.queries {
		c := &b.w.calls[q.index]
		body = (&wire.BatchedCall{Partition: q.partition, Key: c.Key, Body: c.Body}).Append(body)
	}
	return body
}

func (b *readBatch) answered(f wire.Frame, err error) {
	took, rest, ok := b.w.age(), f.Body, err == nil && f.Code == wire.OK
	for _, q := range b.queries {
		a := wire.BatchedReply{Body: f.Body}
		if ok && len(b.queries) > 1 {
			rest, ok = a.Cut(rest)
		}
		if ok && a.Code == wire.OK {
			b.w.answer(int(q.index), result{wire.OK, f.Epoch, a.Body, true}, took)
		} else {
			b.w.runAlone(int(q.index))
		}
	}
}

// serveReadBatch answers another node's readBatch.
func (r *Router) serveReadBatch(service uint32, batch *wire.Call, to wire.Replier) {
	var t route
	if !t.find(r, wire.OpQuery, service, batch, time.Now()) {
		to.Reply(wire.Unavailable, r.Epoch(), message("this node takes no batches at the moment"))
		return
	}
	replies, size := make([]wire.BatchedReply, 0, 16), 0
	for rest := batch.Body; len(rest) > 0 && size < maxBatchReply; {
		var c wire.BatchedCall
		var ok bool
		if rest, ok = c.Cut(rest); !ok || int(c.Partition) >= t.ring.Q() {
			r.refuse(to, wire.ErrBody)
			return
		}
		a := t.read(ring.Partition(c.Partition), c.Key, c.Body, false)
		if !a.ended {
			a.code = wire.Unavailable
		}
		replies, size = append(replies, wire.BatchedReply{Code: a.code, Body: a.body}), size+5+len(a.body)
	}
	body := make([]byte, 0, size)
	for i := range replies {
		body = replies[i].Append(body)
	}
	to.Reply(wire.OK, uint64(t.ring.Epoch), body)
}
