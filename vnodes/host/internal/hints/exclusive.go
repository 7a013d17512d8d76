package hints

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// A slot with one replica has at most one fallback that answers, and that one has all
// hints of its predecessors. It makes sure of this before its first answer, and again
// after a restart:
//
//	noted by a majority ── other holders? ──no─────────────────→ exclusive
//	                            │ yes                               ↑
//	                            └─ each hands over all it has ──────┘
//
// Members answer a lease with the other holders that they know. Two majorities overlap,
// so one of two holders learns of the other and has it hand over, which ends the other's
// exclusive lease. If a holder is unreachable it may have newer writes, and the slot is
// unavailable.

const (
	// handOverWait is how long a holder delays its answer for a handover. A longer one continues
	// in the background, and the successor asks again.
	handOverWait = time.Second
	// minExclusive is the shortest exclusive lease, so that two rival fallbacks both make
	// progress.
	minExclusive = 200 * time.Millisecond
)

func (fb *fallbacks) isExclusive(id service.VnodeID) bool {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	c := fb.leases[id.Fallback]
	if c == nil {
		return false
	}
	_, ok := c.sole[id]
	return ok
}

// otherHolders lists the other members that notes name as holders for id.
func (fb *fallbacks) otherHolders(id service.VnodeID, notes map[ring.NodeID][]*holderNote) (others []ring.NodeID) {
	name := fb.Services[id.Service].Name
	for holder, of := range notes {
		if holder == fb.Node || holder == id.Fallback {
			continue
		}
		if slices.ContainsFunc(of, func(n *holderNote) bool {
			return slices.Contains(n.Slots[name], id.Partition) && (fb.IsMember(holder) || n.Epoch > fb.slots.Ring().Epoch)
		}) {
			others = append(others, holder)
		}
	}
	slices.Sort(others)
	return others
}

// becomeExclusive has the other holders of id hand over, then answers wants. changes is
// c.changes from before the round.
func (fb *fallbacks) becomeExclusive(id service.VnodeID, c *lease, changes int, others []ring.NodeID, wants []leaseRequest) {
	fb.mu.Lock()
	waiting, running := c.gathering[id]
	c.gathering[id] = append(waiting, wants...) // a newer rival shows in c.changes
	fb.mu.Unlock()
	if running {
		return
	}
	gather := func() {
		err := fb.gather(id, others)
		fb.mu.Lock()
		switch {
		case err != nil:
		case c.changes != changes || !holdsSlot(c, id):
			err = wire.Errorf(wire.Unavailable, "another node has begun to stand in for node %s too; try again", id.Fallback)
		default:
			c.sole[id] = time.Now()
		}
		wants := c.gathering[id]
		delete(c.gathering, id)
		fb.mu.Unlock()
		answerRequests(wants, err)
	}
	if len(others) == 0 {
		gather()
		return
	}
	started := fb.Tasks.Go(gather)
	if !started {
		fb.mu.Lock()
		wants := c.gathering[id]
		delete(c.gathering, id)
		fb.mu.Unlock()
		answerRequests(wants, wire.Errorf(wire.ShuttingDown, "the node is stopping"))
	}
}

// gather has each of the other holders of slot id hand over what it has.
func (fb *fallbacks) gather(id service.VnodeID, others []ring.NodeID) error {
	errs := make([]error, len(others))
	var asked sync.WaitGroup
	for i, holder := range others {
		asked.Go(func() { errs[i] = fb.askToHandOver(id, holder) })
	}
	asked.Wait()
	for i, err := range errs {
		if err == nil || fb.Config.AcceptLoss {
			continue
		}
		fb.Log.Info("cannot stand in: another node may have newer writes", "for", id.Fallback, "partition", id.Partition, "peer", others[i], "err", err)
		return err
	}
	return nil
}

func (fb *fallbacks) askToHandOver(id service.VnodeID, holder ring.NodeID) error {
	if !fb.Config.Up(holder) {
		return wire.Errorf(wire.Unavailable, "%s", unreachable(holder, id.Partition))
	}
	ctx, cancel := context.WithTimeout(fb.Ctx, 2*fb.Wait(handOverWait, 2*roundtrip.Stream))
	defer cancel()
	slot := &slotName{Service: fb.Services[id.Service].Name, Partition: id.Partition}
	_, err := transfer.Ask(ctx, fb.Env, holder, wire.OpHolds, &leaseMessage{Owner: id.Fallback, Holder: fb.Node, HandOver: slot}, nil)
	if err == nil {
		return nil
	}
	if e := env.AsError(err); e.Code == wire.Unavailable {
		return e // what the holder says
	}
	return wire.Errorf(wire.Unavailable, "%s", unreachable(holder, id.Partition))
}

// yield ends this node's exclusive lease on id in favour of successor. It returns the
// hints to hand over, nil if there are none.
func (fb *fallbacks) yield(id service.VnodeID, successor ring.NodeID) (*slot.Vnode, error) {
	fb.mu.Lock()
	c := fb.leaseOf(id.Fallback)
	since, sole := c.sole[id]
	if sole && time.Since(since) < fb.Wait(minExclusive, roundtrip.Call) || c.gathering[id] != nil && fb.Node < successor {
		fb.mu.Unlock()
		return nil, wire.Errorf(wire.Unavailable, "node %s has just begun to stand in for node %s; try again", fb.Node, id.Fallback)
	}
	delete(c.sole, id)
	c.changes++
	v := fb.hints[id]
	if v == nil {
		c.release(id)
	}
	fb.mu.Unlock()
	if v == nil {
		fb.startRounds(id.Fallback)
	}
	return v, nil
}
