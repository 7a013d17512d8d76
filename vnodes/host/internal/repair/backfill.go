package repair

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// backfill fills the slots that are added, were emptied by a restart with memory storage, or came here because a node
// was forced out. run takes care of the last two. A slot from a stale folder is filled like a forced one: it too may lack
// any write. If the folder is an older one, that counts as a loss; see losses.
type backfill struct {
	*env.Env
	Needs
	due     chan struct{} // wakes run
	current atomic.Bool   // the other members' ring has been fetched since the start
	active  sync.Map      // by service.VnodeID, the *transfer.Job of each forced slot that is being filled
	copies  transfer.Queue
	losses  *losses
}

// fillsAtOnce limits the emptied and forced slots that are filled concurrently.
const fillsAtOnce = 4

var (
	errNoRing       = errors.New("no ring is in force yet")
	errLacksService = errors.New("a replica's node does not run the service")
)

// FillAdded fills the slots that d's session adds.
func (bf *backfill) FillAdded(ctx context.Context, d *transfer.Job, services []*service.Service) error {
	p := d.Session.Partition
	for _, svc := range services {
		if err := bf.newFill(svc, p, awaitIncomplete).run(ctx, d, service.Established(bf.Rings.Ring().Assignments[p].Replicas)); err != nil {
			return err
		}
	}
	return nil
}

// RingIsCurrent lets the backfill of emptied slots begin.
func (bf *backfill) RingIsCurrent() {
	was := bf.current.Swap(true)
	if !was {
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
		if !bf.fillAll(fills) {
			retry = time.After(wait.Next())
		}
	}
}

// fillAll tries each emptied and forced slot once, and reports whether all are filled.
func (bf *backfill) fillAll(fills map[service.VnodeID]*fill) bool {
	var slots errgroup.Group
	slots.SetLimit(fillsAtOnce)
	for id, s := range bf.Slots.Matching(func(s slot.State) bool { return s.Emptied || s.Forced }) {
		svc := bf.Services[id.Service]
		if s.Emptied && fills[id] == nil {
			fills[id] = bf.newFill(svc, id.Partition, tryIncomplete)
		}
		emptied := fills[id]
		slots.Go(func() (err error) {
			if s.Forced && (bf.current.Load() || !isStale(bf.Journal, svc.File(id.Partition))) {
				err = bf.fillForced(bf.Ctx, id)
			}
			if s.Emptied && bf.current.Load() {
				err = errors.Join(err, bf.fillEmptied(emptied))
			}
			if err != nil {
				bf.Log.Debug("slot not filled yet", "service", svc.Name, "partition", id.Partition, "err", err)
			}
			return err
		})
	}
	err := slots.Wait()
	maps.DeleteFunc(fills, func(id service.VnodeID, _ *fill) bool { return !bf.Slots.State(id).Emptied })
	return err == nil
}

// fillEmptied fills a slot after a restart with memory storage, and lets it serve. A slot that the ring has taken
// from this node is not filled. If the ring gives it back, it gets its records like any new slot.
//
// While a replica's node lacks the service, the slot takes the records of the others, but does not serve. Its node is ready
// then, and a rollout restarts the others. So the slot may hold the only copy, and emptied slots merge each other's records too.
func (bf *backfill) fillEmptied(f *fill) error {
	id := f.svc.Slot(f.p)
	r := bf.Slots.Ring()
	if r.Epoch == 0 {
		return errNoRing
	}
	if f.svc.PlacedOn(r, f.p, bf.Node) {
		voters := f.svc.Voters(r, f.p)
		running := slices.DeleteFunc(slices.Clone(voters), func(x ring.Replica) bool { return bf.Config.Registry.Lacks(x.Node, id.Service) })
		if err := f.run(bf.Ctx, transfer.NewJob(bf.Env, bf.session(id), "fill"), running); err != nil {
			return err
		}
		if len(running) < len(voters) {
			f.forgetMerges() // the other replicas may commit writes that this slot misses
			bf.Slots.Update(id, func(s *slot.State) { s.Stalled = true })
			return errLacksService
		}
	}
	bf.Slots.Update(id, func(s *slot.State) {
		s.Emptied = false
		s.Stalled = false
	})
	bf.Slots.RefreshGate(f.svc, f.p)
	return nil
}

// NoticeForced reports whether a slot may have come here without records, and if so queues its
// backfill. That happens when a node is forced out of a replica list and those behind it move
// up, and when a service gets more replicas. After a restart nothing else distinguishes such a slot, so
// the journal records up to which Assignment.Forced each slot is filled. arrives says that a handoff has brought
// its data. The ownership lock is held.
func (bf *backfill) NoticeForced(svc *service.Service, old, r *ring.Ring, p ring.Partition, arrives bool) (fills bool, err error) {
	forced := r.Assignments[p].Forced
	name := svc.File(p)
	if forced == 0 || filledSince(bf.Journal, name) >= forced {
		return false, nil
	}
	id := svc.Slot(p)
	// A slot beyond the old replica count is new, even if this node had another in a ring long past.
	had := svc.PlacedOn(old, p, bf.Node) && r.Place(p, bf.Node) < svc.Replicas(old)
	switch {
	case r.Assignments[p].Replicas[r.Place(p, bf.Node)].CatchingUp:
		return false, nil // its session fills it
	case bf.Slots.State(id).Forced:
		return false, nil
	case had, arrives:
		return false, <-bf.Journal.Apply(filled(name, forced))
	}
	if err := bf.Journal.PinEpoch(r.Epoch); err != nil {
		return false, err
	}
	if old.Epoch > 0 && svc.Replicas(r) > 1 {
		if err := bf.Slots.Drop(svc, p); err != nil { // a leftover file is stale
			return false, err
		}
	}
	bf.Slots.Update(id, func(s *slot.State) { s.Forced = true })
	system.Wake(bf.due)
	return true, nil
}

// fillForced fills such a slot and lets it serve. Replicas that are being filled too are
// merged as well: together they have everything. With one replica the slot starts empty.
func (bf *backfill) fillForced(ctx context.Context, id service.VnodeID) error {
	svc := bf.Services[id.Service]
	r := bf.Slots.Ring()
	p := id.Partition
	if r.Epoch == 0 {
		return errNoRing
	}
	d := transfer.NewJob(bf.Env, bf.session(id), "fill")
	bf.active.Store(id, d)
	defer bf.active.Delete(id)
	if svc.PlacedOn(r, p, bf.Node) {
		if err := bf.fillFromVoters(ctx, d, id, svc.Voters(r, p)); err != nil {
			return err
		}
	}
	bf.Slots.Ownership.Lock()
	defer bf.Slots.Ownership.Unlock()
	if bf.Slots.Ring().Gen(p) != r.Gen(p) {
		return errors.New("the ring has changed meanwhile")
	}
	name := svc.File(p)
	if err := <-bf.Journal.Apply(filled(name, r.Assignments[p].Forced), storage.Change{Key: journal.StalePrefix + name}); err != nil {
		return err
	}
	if !bf.Slots.Damaged(id) { // else its rebuild goes on
		bf.losses.end(id)
	}
	bf.Slots.Update(id, func(s *slot.State) { s.Forced = false })
	bf.Slots.RefreshGate(svc, p)
	bf.Log.Info("slot filled from the other replicas", "service", svc.Name, "partition", p, "items", d.Records.Load())
	return nil
}

// fillFromVoters does the copying of fillForced. A sole replica has accepted an older folder at its start.
func (bf *backfill) fillFromVoters(ctx context.Context, d *transfer.Job, id service.VnodeID, voters []ring.Replica) error {
	svc := bf.Services[id.Service]
	f := bf.newFill(svc, id.Partition, mergeIncomplete)
	why, _ := bf.Journal.Get(journal.StalePrefix + svc.File(id.Partition))
	acceptedAtStart := len(voters) == 1 && string(why) == journal.StaleOld
	if len(why) == 0 || acceptedAtStart {
		return f.run(ctx, d, voters)
	}
	if err := bf.losses.permit(ctx, id); err != nil {
		return err
	}
	if err := bf.MarkInUse(); err != nil { // the commit log is no longer kept for a blocked consensus log
		return err
	}
	if err := f.run(ctx, d, voters); err != nil {
		return err
	}
	if !bf.losses.suffice(id, f.held) {
		return errTooFewReplicas
	}
	return nil
}

// MergeVoters durably merges the records of all other voters into a slot, which goes on serving.
func (bf *backfill) MergeVoters(ctx context.Context, svc *service.Service, p ring.Partition) (err error) {
	f := bf.newFill(svc, p, mergeIncomplete)
	f.job = transfer.NewJob(bf.Env, bf.session(svc.Slot(p)), "fill")
	if f.v, err = bf.Slots.Open(svc, p, 0); err != nil {
		return err
	}
	return f.mergeAll(ctx, svc.Voters(bf.Slots.Ring(), p))
}

func (bf *backfill) session(id service.VnodeID) journal.Session {
	return journal.Session{Step: ring.Step{Kind: transfer.KindCatchUp, Partition: id.Partition, To: bf.Node}, Service: bf.Services[id.Service].Name}
}

// Progress lists the forced slots that are queued or being filled.
func (bf *backfill) Progress() (all []transfer.Progress) {
	for id := range bf.Slots.Matching(func(s slot.State) bool { return s.Forced }) {
		p := transfer.Progress{Session: bf.session(id), Phase: transfer.PhaseQueued}
		if d, ok := bf.active.Load(id); ok {
			p = d.(*transfer.Job).Progress()
		}
		all = append(all, p)
	}
	return all
}

// filledSince is the newest Forced gen up to which the slot under name is filled.
func filledSince(j *journal.Journal, name string) ring.Gen {
	return ring.Gen(j.Uint64(journal.ForcedPrefix + name))
}

// filled is the change that sets filledSince.
func filled(name string, g ring.Gen) storage.Change {
	return storage.Change{Key: journal.ForcedPrefix + name, Value: binary.BigEndian.AppendUint64(nil, uint64(g))}
}

// isStale reports whether the slot under name is from a stale folder, and is not filled yet.
func isStale(j *journal.Journal, name string) bool {
	_, stale := j.Get(journal.StalePrefix + name)
	return stale
}

// isOld is isStale for a slot that may lack acknowledged writes. One that has merely lost its journal has all its records.
func isOld(j *journal.Journal, name string) bool {
	why, _ := j.Get(journal.StalePrefix + name)
	return len(why) > 0
}
