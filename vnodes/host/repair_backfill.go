package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// backfill copies records into a slot from the partition's other replicas. A slot needs
// that when it is added, is rebuilt after damage, was emptied by a restart with memory
// storage, or came here because a node was forced out. run takes care of the last two.
type backfill struct {
	*env
	slots     *slotTable
	installer ringSync
	due       chan struct{}          // wakes run
	current   atomic.Bool            // the other members' ring has been fetched since the start
	active    atomic.Pointer[driver] // of the forced slot that is being filled
}

func newBackfill(e *env, slots *slotTable, rs ringSync) *backfill {
	return &backfill{env: e, slots: slots, installer: rs, due: make(chan struct{}, 1)}
}

// incomplete says what a fill does with a replica that is catching up itself.
type incomplete int

const (
	awaitIncomplete incomplete = iota // fail, to be tried again
	skipIncomplete                    // it has nothing that the others lack
	copyIncomplete                    // take what it has
)

// fill is one backfill of a partition.
type fill struct {
	services   []*service
	incomplete incomplete
	copied     map[ring.NodeID]bool // replicas that a retry need not ask; nil if each try starts over
	whole      bool                 // one of them was complete
}

// copyFrom merges the records of every other replica in the list. It fails if one is
// unreachable, because that may be the only one to have some write.
func (bf *backfill) copyFrom(ctx context.Context, d *driver, f *fill, replicas []ring.Replica) (missing error) {
	for _, x := range replicas {
		if x.Node == bf.node || f.copied[x.Node] {
			continue
		}
		whole, err := bf.pull(ctx, d, x.Node, f.services, f.incomplete == copyIncomplete)
		if err != nil && (f.incomplete != skipIncomplete || asError(err).Code != wire.NotReadable) {
			missing = fmt.Errorf("from %s: %w", x.Node, err)
			if f.copied == nil {
				break
			}
			continue
		}
		if f.copied != nil {
			f.copied[x.Node] = true
		}
		f.whole = f.whole || whole
	}
	return missing
}

// established leaves out the replicas that are still being added.
func established(replicas []ring.Replica) []ring.Replica {
	return slices.DeleteFunc(slices.Clone(replicas), func(x ring.Replica) bool { return x.CatchingUp })
}

// fillAdded fills the slot that d's session adds.
func (bf *backfill) fillAdded(ctx context.Context, d *driver, services []*service) error {
	if len(services) == 0 {
		return nil
	}
	p, r := d.session.Partition, bf.rings.Ring()
	for _, svc := range services {
		if _, err := bf.slots.open(svc, p, 0); err != nil {
			return err
		}
	}
	f := &fill{services: services, incomplete: awaitIncomplete}
	return bf.copyFrom(ctx, d, f, established(r.Assignments[p].Replicas))
}

// ringIsCurrent lets the backfill of emptied slots begin.
func (bf *backfill) ringIsCurrent() {
	if !bf.current.Swap(true) {
		wake(bf.due)
	}
}

// run fills emptied and forced slots, until Close.
func (bf *backfill) run() {
	fills := make(map[vnodeID]*fill) // of emptied slots
	var wait *backoff
	var retry <-chan time.Time
	for {
		select {
		case <-bf.due:
			wait = newBackoff(20*time.Millisecond, 2*time.Second)
		case <-retry:
		case <-bf.ctx.Done():
			return
		}
		failed := false
		for id, s := range bf.slots.matching(func(s slot) bool { return s.emptied || s.forced }) {
			var err error
			if s.forced {
				err = bf.fillForced(bf.ctx, id)
			}
			if s.emptied && bf.current.Load() {
				err = errors.Join(err, bf.fillEmptied(id, fills))
			}
			if err != nil {
				failed = true
				bf.log.Debug("slot not filled yet", "service", bf.services[id.service].Name, "partition", id.partition, "err", err)
			}
		}
		if failed {
			retry = time.After(wait.delay())
		}
	}
}

// fillEmptied fills a slot after a restart with memory storage, and lets it serve.
func (bf *backfill) fillEmptied(id vnodeID, fills map[vnodeID]*fill) error {
	svc, r := bf.services[id.service], bf.slots.ring()
	if fills[id] == nil {
		fills[id] = &fill{services: []*service{svc}, incomplete: skipIncomplete, copied: make(map[ring.NodeID]bool)}
	}
	d := &driver{session: bf.session(id), begun: bf.now()}
	if err := bf.copyFrom(bf.ctx, d, fills[id], established(r.Replicas(id.partition, svc.replicas(r)))); err != nil {
		return err
	}
	delete(fills, id)
	bf.slots.update(id, func(s *slot) { s.emptied = false })
	bf.slots.refreshGate(svc, id.partition)
	return nil
}

// noticeForced reports whether a slot may have come here without records, and if so queues its
// backfill. That happens when a node is forced out of a replica list and those behind it move
// up, and when a service gets more replicas. After a restart nothing else distinguishes such a slot, so
// the journal records up to which Assignment.Forced each slot is filled. The ownership lock is held.
func (bf *backfill) noticeForced(svc *service, old, r *ring.Ring, p ring.Partition, a *staged) (fills bool, err error) {
	forced, name := r.Assignments[p].Forced, slotFile(svc, p)
	if forced == 0 || bf.journal.filledSince(name) >= forced {
		return false, nil
	}
	id := svc.slot(p)
	// A slot beyond the old replica count is new, even if this node had another in a ring long past.
	had := svc.placedOn(old, p, bf.node) && r.Place(p, bf.node) < svc.replicas(old)
	arrives := a != nil && a.note.moves(svc.Name)
	switch {
	case r.Assignments[p].Replicas[r.Place(p, bf.node)].CatchingUp:
		return false, nil // its session fills it
	case bf.slots.state(id).forced:
		return false, nil
	case had, arrives:
		return false, bf.journal.setFilled(name, forced)
	}
	if err := bf.journal.PinEpoch(r.Epoch); err != nil {
		return false, err
	}
	if old.Epoch > 0 && svc.replicas(r) > 1 {
		if err := bf.slots.drop(svc, p); err != nil { // a leftover file is stale
			return false, err
		}
	}
	bf.slots.update(id, func(s *slot) { s.forced = true })
	wake(bf.due)
	return true, nil
}

// fillForced fills such a slot and lets it serve. Replicas that are being filled too are
// copied as well: together they have everything. With one replica the slot starts empty.
func (bf *backfill) fillForced(ctx context.Context, id vnodeID) error {
	svc, r, p := bf.services[id.service], bf.slots.ring(), id.partition
	if r.Epoch == 0 {
		return errors.New("no ring is in force yet")
	}
	d := &driver{session: bf.session(id), begun: bf.now()}
	d.enter("fill")
	bf.active.Store(d)
	defer bf.active.Store(nil)
	if svc.placedOn(r, p, bf.node) {
		f := &fill{services: []*service{svc}, incomplete: copyIncomplete}
		if err := bf.copyFrom(ctx, d, f, established(r.Replicas(p, svc.replicas(r)))); err != nil {
			return err
		}
	}
	bf.slots.ownership.Lock()
	defer bf.slots.ownership.Unlock()
	if bf.slots.ring().Gen(p) != r.Gen(p) {
		return errors.New("the ring has changed meanwhile")
	}
	if err := bf.journal.setFilled(slotFile(svc, p), r.Assignments[p].Forced); err != nil {
		return err
	}
	bf.slots.update(id, func(s *slot) { s.forced = false })
	bf.slots.refreshGate(svc, p)
	bf.log.Info("slot filled from the other replicas", "service", svc.Name, "partition", p, "items", d.records.Load())
	return nil
}

func (bf *backfill) session(id vnodeID) Session {
	return Session{Step: ring.Step{Kind: kindCatchUp, Partition: id.partition, To: bf.node}, Service: bf.services[id.service].Name}
}

// progress lists the forced slots that are queued or being filled.
func (bf *backfill) progress() (all []Progress) {
	for id := range bf.slots.matching(func(s slot) bool { return s.forced }) {
		p := Progress{Session: bf.session(id), Phase: phaseQueued}
		if d := bf.active.Load(); d != nil && d.session == p.Session {
			p = d.progress()
		}
		all = append(all, p)
	}
	return all
}
