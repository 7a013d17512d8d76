package repair

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// comparesServed limits the concurrent comparisons that other nodes drive here.
const comparesServed = 4

// serve is the other side of a comparison.
func (cp *comparer) serve(ctx context.Context, in *transfer.Inbound) error {
	var open compareOpen
	if err := in.Decode(&open); err != nil {
		return err
	}
	defer cp.served.Add(-1)
	if cp.served.Add(1) > comparesServed && !open.Pull { // requests wait for a pull
		return wire.Errorf(wire.Overload, "this node takes part in %d comparisons already", comparesServed)
	}
	side, err := cp.admit(ctx, in, open)
	if err == nil {
		err = in.Accept(nil)
	}
	if err != nil {
		return err
	}
	for f, ok := in.Next(); ok; f, ok = in.Next() {
		body, err := cp.answerCompare(side, &f)
		if err != nil {
			in.Fail(&f, err)
			break
		}
		if cp.rate.Pass(cp.Ctx, len(f.Body)+len(body)); in.OK(&f, body) != nil {
			break
		}
	}
	return nil
}

// admit finds the slot to compare. It pins the driver's ring, and with it that ring's GC
// watermarks.
func (cp *comparer) admit(ctx context.Context, in *transfer.Inbound, open compareOpen) (*comparedSlot, error) {
	svc, err := cp.ServiceNamed(open.Service)
	if err != nil {
		return nil, err
	}
	if err := cp.Slots.Fetch(ctx, in.Epoch()); err != nil {
		return nil, err
	}
	if err := cp.Slots.PinRing(); err != nil {
		return nil, err
	}
	p := in.Partition()
	if !open.Pull && cp.leads(p, open.From) {
		return nil, wire.Errorf(wire.Overload, "this node compares partition %d itself", p)
	}
	side := &comparedSlot{Needs: cp.Needs, svc: svc, p: p, gen: in.First.Gen, pull: open.Pull}
	return side, side.begin()
}

// leads reports whether this node is comparing p itself and precedes node in the list. That
// breaks the tie when both start at once.
func (cp *comparer) leads(p ring.Partition, node ring.NodeID) bool {
	r := cp.Slots.Ring()
	cp.mu.Lock()
	defer cp.mu.Unlock()
	return cp.busy[p] && r.Place(p, cp.Node) < r.Place(p, node)
}

// answerCompare answers one question of the driver, or merges what it sends.
func (cp *comparer) answerCompare(side *comparedSlot, f *wire.Frame) ([]byte, error) {
	if err := side.still(); err != nil {
		return nil, err
	}
	if f.Kind == wire.KindRequest && len(f.Body) > 0 && f.Body[0] == askTree {
		var theirs storage.Tree
		if !theirs.Parse(f.Body[1:]) {
			return nil, wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(f.Body)-1)
		}
		own, err := side.tree()
		leaves := storage.Differing(&theirs, &own)
		return leaves[:], err
	}
	v, err := side.open()
	switch {
	case err != nil:
		return nil, err
	case f.Kind == wire.KindChunk:
		writes, err := storage.ParseWrites(f.Body)
		if err != nil {
			return nil, wire.Errorf(wire.BadRequest, "%v", err)
		}
		if err := mergeTrusted(cp.Env, v, slot.FromReplica, writes); err != nil {
			return nil, err
		}
		cp.counts.received.Add(int64(len(writes)))
		return nil, nil
	case f.Kind != wire.KindRequest || len(f.Body) == 0:
		return nil, wire.Errorf(wire.BadRequest, "unexpected frame of kind %d", f.Kind)
	}
	return cp.listCompared(v, f.Body[0], f.Body[1:])
}

// listCompared answers what the driver asks of single records.
func (cp *comparer) listCompared(v *slot.Vnode, question byte, body []byte) ([]byte, error) {
	switch question {
	case askHeads:
		var leaves storage.Leaves
		if len(body) < len(leaves) {
			return nil, wire.Errorf(wire.BadRequest, "%v", wire.ErrBody)
		}
		return pageOfHeads(v.Store, (*storage.Leaves)(body), body[len(leaves):])
	case askRecords:
		keys, err := parseKeys(body)
		if err != nil || len(keys) > fetchAtOnce {
			return nil, wire.Errorf(wire.BadRequest, "%d keys: %v", len(keys), err)
		}
		b, err := recordsOf(v.Store, keys, cp.Config.ChunkBytes)
		if err == nil {
			cp.counts.sent.Add(int64(len(keys)))
		}
		return b, err
	}
	return nil, wire.Errorf(wire.BadRequest, "unknown question %q", question)
}
