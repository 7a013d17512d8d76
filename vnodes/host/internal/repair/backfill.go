package repair

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// backfill copies records into a slot from the partition's other replicas. A slot needs
// that when it is added, is rebuilt after damage, was emptied by a restart with memory
// storage, or came here because a node was forced out. run takes care of the last two.
type backfill struct {
	*env.Env
	slots   *slot.Table
	due     chan struct{}                // wakes run
	current atomic.Bool                  // the other members' ring has been fetched since the start
	active  atomic.Pointer[transfer.Job] // of the forced slot that is being filled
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
	services   []*service.Service
	incomplete incomplete
	copied     map[ring.NodeID]bool // replicas that a retry need not ask; nil if each try starts over
	whole      bool                 // one of them was complete
}

// copyFrom merges the records of every other replica in the list. It fails if one is
// unreachable, because that may be the only one to have some write.
func (bf *backfill) copyFrom(ctx context.Context, d *transfer.Job, f *fill, replicas []ring.Replica) (missing error) {
	for _, x := range replicas {
		if x.Node == bf.Node || f.copied[x.Node] {
			continue
		}
		whole, err := bf.pull(ctx, d, x.Node, f.services, f.incomplete == copyIncomplete)
		if err != nil && (f.incomplete != skipIncomplete || env.AsError(err).Code != wire.NotReadable) {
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

// FillAdded fills the slot that d's session adds.
func (bf *backfill) FillAdded(ctx context.Context, d *transfer.Job, services []*service.Service) error {
	if len(services) == 0 {
		return nil
	}
	p, r := d.Session.Partition, bf.Rings.Ring()
	for _, svc := range services {
		if _, err := bf.slots.Open(svc, p, 0); err != nil {
			return err
		}
	}
	f := &fill{services: services, incomplete: awaitIncomplete}
	return bf.copyFrom(ctx, d, f, service.Established(r.Assignments[p].Replicas))
}

// RingIsCurrent lets the backfill of emptied slots begin.
func (bf *backfill) RingIsCurrent() {
	if !bf.current.Swap(true) {
		system.Wake(bf.due)
	}
}

// run fills emptied and forced slots, until Close.
func (bf *backfill) run() {
	fills := make(map[service.VnodeID]*fill) // of emptied slots
	var wait system.Backoff
	var retry <-chan time.Time
	for {
		select {
		case <-bf.due:
			wait = system.Backoff{First: 20 * time.Millisecond, Limit: 2 * time.Second}
		case <-retry:
		case <-bf.Ctx.Done():
			return
		}
		failed := false
		for id, s := range bf.slots.Matching(func(s slot.State) bool { return s.Emptied || s.Forced }) {
			var err error
			if s.Forced {
				err = bf.fillForced(bf.Ctx, id)
			}
			if s.Emptied && bf.current.Load() {
				err = errors.Join(err, bf.fillEmptied(id, fills))
			}
			if err != nil {
				failed = true
				bf.Log.Debug("slot not filled yet", "service", bf.Services[id.Service].Name, "partition", id.Partition, "err", err)
			}
		}
		if failed {
			retry = time.After(wait.Next())
		}
	}
}

// fillEmptied fills a slot after a restart with memory storage, and lets it serve.
func (bf *backfill) fillEmptied(id service.VnodeID, fills map[service.VnodeID]*fill) error {
	svc, r := bf.Services[id.Service], bf.slots.Ring()
	if fills[id] == nil {
		fills[id] = &fill{services: []*service.Service{svc}, incomplete: skipIncomplete, copied: make(map[ring.NodeID]bool)}
	}
	d := transfer.NewJob(bf.Env, bf.session(id), "fill")
	if err := bf.copyFrom(bf.Ctx, d, fills[id], svc.Voters(r, id.Partition)); err != nil {
		return err
	}
	delete(fills, id)
	bf.slots.Update(id, func(s *slot.State) { s.Emptied = false })
	bf.slots.RefreshGate(svc, id.Partition)
	return nil
}

// NoticeForced reports whether a slot may have come here without records, and if so queues its
// backfill. That happens when a node is forced out of a replica list and those behind it move
// up, and when a service gets more replicas. After a restart nothing else distinguishes such a slot, so
// the journal records up to which Assignment.Forced each slot is filled. arrives says that a handoff has brought
// its data. The ownership lock is held.
func (bf *backfill) NoticeForced(svc *service.Service, old, r *ring.Ring, p ring.Partition, arrives bool) (fills bool, err error) {
	forced, name := r.Assignments[p].Forced, svc.File(p)
	if forced == 0 || filledSince(bf.Journal, name) >= forced {
		return false, nil
	}
	id := svc.Slot(p)
	// A slot beyond the old replica count is new, even if this node had another in a ring long past.
	had := svc.PlacedOn(old, p, bf.Node) && r.Place(p, bf.Node) < svc.Replicas(old)
	switch {
	case r.Assignments[p].Replicas[r.Place(p, bf.Node)].CatchingUp:
		return false, nil // its session fills it
	case bf.slots.State(id).Forced:
		return false, nil
	case had, arrives:
		return false, setFilled(bf.Journal, name, forced)
	}
	if err := bf.Journal.PinEpoch(r.Epoch); err != nil {
		return false, err
	}
	if old.Epoch > 0 && svc.Replicas(r) > 1 {
		if err := bf.slots.Drop(svc, p); err != nil { // a leftover file is stale
			return false, err
		}
	}
	bf.slots.Update(id, func(s *slot.State) { s.Forced = true })
	system.Wake(bf.due)
	return true, nil
}

// fillForced fills such a slot and lets it serve. Replicas that are being filled too are
// copied as well: together they have everything. With one replica the slot starts empty.
func (bf *backfill) fillForced(ctx context.Context, id service.VnodeID) error {
	svc, r, p := bf.Services[id.Service], bf.slots.Ring(), id.Partition
	if r.Epoch == 0 {
		return errors.New("no ring is in force yet")
	}
	d := transfer.NewJob(bf.Env, bf.session(id), "fill")
	bf.active.Store(d)
	defer bf.active.Store(nil)
	if svc.PlacedOn(r, p, bf.Node) {
		f := &fill{services: []*service.Service{svc}, incomplete: copyIncomplete}
		if err := bf.copyFrom(ctx, d, f, svc.Voters(r, p)); err != nil {
			return err
		}
	}
	bf.slots.Ownership.Lock()
	defer bf.slots.Ownership.Unlock()
	if bf.slots.Ring().Gen(p) != r.Gen(p) {
		return errors.New("the ring has changed meanwhile")
	}
	if err := setFilled(bf.Journal, svc.File(p), r.Assignments[p].Forced); err != nil {
		return err
	}
	bf.slots.Update(id, func(s *slot.State) { s.Forced = false })
	bf.slots.RefreshGate(svc, p)
	bf.Log.Info("slot filled from the other replicas", "service", svc.Name, "partition", p, "items", d.Records.Load())
	return nil
}

func (bf *backfill) session(id service.VnodeID) journal.Session {
	return journal.Session{Step: ring.Step{Kind: transfer.KindCatchUp, Partition: id.Partition, To: bf.Node}, Service: bf.Services[id.Service].Name}
}

// Progress lists the forced slots that are queued or being filled.
func (bf *backfill) Progress() (all []transfer.Progress) {
	for id := range bf.slots.Matching(func(s slot.State) bool { return s.Forced }) {
		p := transfer.Progress{Session: bf.session(id), Phase: transfer.PhaseQueued}
		if d := bf.active.Load(); d != nil && d.Session == p.Session {
			p = d.Progress()
		}
		all = append(all, p)
	}
	return all
}

// filledSince is the newest Forced gen up to which the slot under name is filled.
func filledSince(j *journal.Journal, name string) ring.Gen {
	return ring.Gen(j.Uint64(journal.ForcedPrefix + name))
}

func setFilled(j *journal.Journal, name string, g ring.Gen) error {
	return j.Set(journal.ForcedPrefix+name, binary.BigEndian.AppendUint64(nil, uint64(g)))
}
