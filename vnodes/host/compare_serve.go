package host

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// comparesServed limits the concurrent comparisons that other nodes drive here.
const comparesServed = 4

// serve is the other side of a comparison.
func (cp *comparer) serve(ctx context.Context, answer *answerer, first *wire.Frame) {
	var open compareOpen
	if err := json.Unmarshal(first.Body, &open); err != nil {
		answer.fail(first, wire.Errorf(wire.BadRequest, "compare: %v", err))
		return
	}
	if cp.served.Add(1) > comparesServed && !open.Pull { // requests wait for a pull
		cp.served.Add(-1)
		answer.fail(first, wire.Errorf(wire.Overload, "this node takes part in %d comparisons already", comparesServed))
		return
	}
	defer cp.served.Add(-1)
	slot, err := cp.admit(ctx, first, open)
	if err != nil {
		answer.fail(first, err)
		return
	}
	if err := answer.ok(first, nil); err != nil {
		return
	}
	for {
		if err := answer.st.SetDeadline(time.Now().Add(2 * pipeTimeout)); err != nil {
			return
		}
		f, err := answer.st.ReadFrame()
		if err != nil {
			return // the driver has what it wanted
		}
		body, err := cp.answerCompare(slot, &f)
		if err != nil {
			answer.fail(&f, err)
			return
		}
		cp.rate.pass(cp.ctx, len(f.Body)+len(body))
		if err := answer.ok(&f, body); err != nil {
			return
		}
	}
}

// admit finds the slot to compare. It pins the driver's ring, and with it that ring's GC
// watermarks.
func (cp *comparer) admit(ctx context.Context, first *wire.Frame, open compareOpen) (*comparedSlot, error) {
	svc := cp.services[wire.ServiceID(open.Service)]
	if svc == nil {
		return nil, wire.Errorf(wire.Refused, "service %s is not registered on this node", open.Service)
	}
	if err := cp.installer.fetch(ctx, ring.Epoch(first.Epoch)); err != nil {
		return nil, err
	}
	if err := cp.journal.PinEpoch(cp.slots.ring().Epoch); err != nil {
		return nil, err
	}
	p := ring.Partition(first.Partition)
	if !open.Pull && cp.leads(p, open.From) {
		return nil, wire.Errorf(wire.Overload, "this node compares partition %d itself", p)
	}
	slot := &comparedSlot{slots: cp.slots, svc: svc, p: p, gen: first.Gen, pull: open.Pull}
	return slot, slot.begin()
}

// leads reports whether this node is comparing p itself and precedes node in the list. That
// breaks the tie when both start at once.
func (cp *comparer) leads(p ring.Partition, node ring.NodeID) bool {
	r := cp.slots.ring()
	cp.mu.Lock()
	defer cp.mu.Unlock()
	return cp.busy[p] && r.Place(p, cp.node) < r.Place(p, node)
}

// answerCompare answers one question of the driver, or merges what it sends.
func (cp *comparer) answerCompare(slot *comparedSlot, f *wire.Frame) ([]byte, error) {
	if err := slot.still(); err != nil {
		return nil, err
	}
	if f.Kind == wire.KindRequest && len(f.Body) > 0 && f.Body[0] == askTree {
		var theirs storage.Tree
		if !theirs.Parse(f.Body[1:]) {
			return nil, wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(f.Body)-1)
		}
		own, err := slot.tree()
		leaves := storage.Differing(&theirs, &own)
		return leaves[:], err
	}
	v, err := slot.open()
	switch {
	case err != nil:
		return nil, err
	case f.Kind == wire.KindChunk:
		writes, err := storage.ParseWrites(f.Body)
		if err != nil {
			return nil, wire.Errorf(wire.BadRequest, "%v", err)
		}
		if err := cp.mergeCompared(v, writes); err != nil {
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
func (cp *comparer) listCompared(v *vnode, question byte, body []byte) ([]byte, error) {
	switch question {
	case askHeads:
		var leaves storage.Leaves
		if len(body) < len(leaves) {
			return nil, wire.Errorf(wire.BadRequest, "%v", wire.ErrBody)
		}
		return pageOfHeads(v.store, (*storage.Leaves)(body), body[len(leaves):])
	case askRecords:
		keys, err := parseKeys(body)
		if err != nil || len(keys) > fetchAtOnce {
			return nil, wire.Errorf(wire.BadRequest, "%d keys: %v", len(keys), err)
		}
		b, err := recordsOf(v.store, keys, cp.cfg.ChunkBytes)
		if err == nil {
			cp.counts.sent.Add(int64(len(keys)))
		}
		return b, err
	}
	return nil, wire.Errorf(wire.BadRequest, "unknown question %q", question)
}

// mergeCompared merges records of another replica that has compared.
func (cp *comparer) mergeCompared(v *vnode, writes []storage.Write) error {
	for i := range writes {
		cp.clock.ObserveTrusted(writes[i].Record.Stamp.Time)
	}
	return v.mergeFrom(replica, writes)
}
