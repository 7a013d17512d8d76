package hints

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// witness is this node's role in other nodes' leases: it records them, reports them
// to their owners, and forgets them when they end.
type witness struct {
	*env.Env
	slots     *slot.Table
	holders   *holders
	fallbacks *fallbacks
	delivery  *delivery
	waiter    *waiter
}

// serveHolds answers OpHolds.
func (lw *witness) serveHolds(ctx context.Context, open *leaseMessage) (known any, err error) {
	switch {
	case open.Note == nil && open.HandOver == nil || !env.IsNodeID(open.Owner) || !env.IsNodeID(open.Holder):
		err = wire.Errorf(wire.BadRequest, "a hint lease must name its owner, its holder and its slots")
	case open.HandOver != nil:
		err = lw.delivery.handOver(ctx, open)
	case open.Owner == lw.Node:
		lw.waiter.doubt(lw.namedSlots(open.Note))
		err = wire.Errorf(wire.OwnerUp, "")
	case open.Sole && lw.reaches(ctx, open.Owner):
		err = wire.Errorf(wire.OwnerUp, "node %s can reach it", lw.Node)
	case len(open.Note.Slots) == 0:
		err = lw.holders.drop(open.Owner, open.Holder, open.Note)
	default:
		err = lw.holders.put(open.Owner, open.Holder, open.Note)
		lw.doubtMoved(open.Owner, open.Note)
	}
	if err == nil && lw.holders.isNewcomer() {
		err = wire.Errorf(wire.Unavailable, "node %s has just joined and has not copied the other members' hint leases yet", lw.Node)
	}
	if err == nil && open.Sole {
		known = lw.holders.of(open.Owner) // after the put, so that one of two rivals learns of the other
	}
	return known, err
}

// doubtMoved puts those slots of n in doubt that have moved from owner to this node. The holder may not know
// that yet.
func (lw *witness) doubtMoved(owner ring.NodeID, n *holderNote) {
	r := lw.Rings.Ring()
	stays := func(id service.VnodeID) bool { return lw.Services[id.Service].PlacedOn(r, id.Partition, owner) }
	if moved := slices.DeleteFunc(lw.namedSlots(n), stays); len(moved) > 0 {
		lw.waiter.doubt(moved)
	}
}

// namedSlots are the slots that n names, of services that are known here.
func (lw *witness) namedSlots(n *holderNote) (ids []service.VnodeID) {
	for name, list := range n.Slots {
		svc := lw.Services[wire.ServiceID(name)]
		if svc == nil {
			continue
		}
		for _, p := range list {
			if int(p) < svc.Partitions {
				ids = append(ids, svc.Slot(p))
			}
		}
	}
	return ids
}

// reaches reports whether node answers this one now.
func (lw *witness) reaches(ctx context.Context, node ring.NodeID) bool {
	if !lw.Config.Up(node) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lw.WaitFor(node, leaseTimeout, roundtrip.Stream))
	defer cancel()
	_, _, err := askHoldings(ctx, lw.Env, node, lw.Node)
	return err == nil
}

// serveHintsFor lists what is held for a node.
func (lw *witness) serveHintsFor(_ context.Context, ask *hintsFor) (any, error) {
	if ask.Asks == ask.Owner {
		lw.fallbacks.heardFrom(ask.Owner) // before the answer is assembled
	}
	return lw.fallbacks.holdingsFor(ask.Owner), nil
}

// holderPoll is how often a holder is asked whether its lease has ended. It says so by itself, unless that
// message is lost, and each question costs a connection.
const holderPoll = 2 * time.Second

// run maintains this node's leases and its notes of others, until Close.
func (lw *witness) run() {
	lw.fallbacks.republish()
	var polled time.Time
	for system.Sleep(lw.Ctx, system.UntilTick(tick)) {
		if lw.holders.known.Load() == 0 || lw.slots.Ring().Epoch == 0 {
			continue
		}
		poll := time.Since(polled) >= holderPoll
		if poll {
			polled = time.Now()
		}
		for _, owner := range lw.holders.owners() {
			lw.fallbacks.maintainLease(owner)
			for holder, n := range lw.holders.of(owner) {
				lw.maintainNote(owner, holder, n, poll)
			}
		}
	}
}

// maintainNote deletes a note whose holder is no longer a member or, with poll, says that it has no hints
// left. Otherwise it reminds the owner. The note outlives an owner that has left, because its successors
// wait for the hints.
func (lw *witness) maintainNote(owner, holder ring.NodeID, n *holderNote, poll bool) {
	ctx, cancel := context.WithTimeout(lw.Ctx, lw.Wait(time.Second, 2*roundtrip.Stream))
	defer cancel()
	over := holder != lw.Node && lw.slots.Ring().Epoch >= n.Epoch && !lw.IsMember(holder)
	if poll && holder != lw.Node && !over && lw.Config.Up(holder) {
		known, _, err := askHoldings(ctx, lw.Env, holder, owner)
		over = err == nil && known.Notes[holder] == nil
	}
	if over {
		if err := lw.holders.drop(owner, holder, n); err != nil {
			lw.Log.Warn("note of a holder not deleted", "node", holder, "for", owner, "err", err)
		}
		return
	}
	if lw.Config.Up(owner) && lw.sole(n) {
		_, _ = announceLease(ctx, lw.Env, owner, &leaseMessage{Owner: owner, Holder: holder, Note: n}) // again in a moment
	}
}

// sole reports whether n names a slot with one replica, whose owner cannot serve without the
// hints.
func (lw *witness) sole(n *holderNote) bool {
	r := lw.Rings.Ring()
	for name := range n.Slots {
		if svc := lw.Services[wire.ServiceID(name)]; svc != nil && svc.Replicas(r) == 1 {
			return true
		}
	}
	return false
}

// learnNotes copies the members' notes until this node is no longer a newcomer, or until
// Close.
func (lw *witness) learnNotes() {
	for wait := (system.Backoff{First: 20 * time.Millisecond, Limit: tick}); lw.holders.isNewcomer(); {
		if lw.slots.Ring().Epoch > 0 && lw.learnOnce() {
			if err := lw.holders.journal.Set(journal.NewcomerKey, nil); err != nil {
				lw.Log.Warn("cannot journal that the other members' hint leases are copied", "err", err)
			}
		}
		if !wait.Sleep(lw.Ctx) {
			return
		}
	}
}

// learnOnce asks all members once, and reports whether enough have given their notes.
func (lw *witness) learnOnce() bool {
	old := 0
	told := 0
	for _, node := range lw.Transfers.Others() {
		ctx, cancel := context.WithTimeout(lw.Ctx, lw.WaitFor(node, leaseTimeout, roundtrip.Stream))
		known, _, err := askHoldings(ctx, lw.Env, node, "")
		cancel()
		if err == nil {
			err = lw.learn(known.All)
		}
		switch {
		case err != nil:
			old++ // a silent member counts as established
			lw.Log.Debug("notes of holders not learned yet", "peer", node, "err", err)
		case !known.Newcomer:
			old++
			told++
		}
	}
	return old == 0 || told >= ring.Majority(old)
}

// learn adopts another member's notes, except those about this node's own leases.
func (lw *witness) learn(all map[ring.NodeID]map[ring.NodeID]*holderNote) error {
	for owner, of := range all {
		for holder, n := range of {
			if holder == lw.Node || n == nil || !env.IsNodeID(owner) || !env.IsNodeID(holder) {
				continue
			}
			if err := lw.holders.put(owner, holder, n); err != nil {
				return err
			}
		}
	}
	return nil
}
