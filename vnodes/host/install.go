package host

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/handoff"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// followRing installs every ring that comes into force and starts the work that it calls for, until Close.
func (m *Manager) followRing() {
	for {
		changed := m.env.Rings.Changed()
		m.install()
		if m.slots.Ring().Epoch == 0 {
			m.env.Log.Warn("waiting for metadata as new as this node has seen before", "epoch", m.env.Journal.Epoch())
			if !m.awaitRing(changed) {
				return
			}
			continue
		}
		m.handoffs.Schedule()
		m.deferred.Schedule()
		select {
		case <-changed:
		case <-m.jobs.Ended:
		case <-m.env.Ctx.Done():
			return
		}
	}
}

// awaitRing asks the other members for a ring at least as new as the pinned epoch. It returns
// when there may be one; false at Close.
func (m *Manager) awaitRing(changed <-chan struct{}) bool {
	e := m.env
	for wait := (system.Backoff{First: 20 * time.Millisecond, Limit: time.Second}); ; {
		ctx, cancel := context.WithTimeout(e.Ctx, e.Wait(slot.FetchTimeout, roundtrip.Stream))
		err := e.Rings.Fetch(ctx, e.Journal.Epoch(), "")
		cancel()
		if err == nil {
			return e.Ctx.Err() == nil
		}
		select {
		case <-changed:
			return true
		default:
		}
		if !wait.Sleep(e.Ctx) {
			return false
		}
	}
}

// install makes the ring in force the one that gates check. Before a slot that is new here serves, it gets its data
// or is made to wait for it.
func (m *Manager) install() {
	for _, a := range m.switchRing() {
		a.Wait()
	}
}

// beforeFirstRing makes the slots wait for what they may have lost or missed while this node was stopped.
func (m *Manager) beforeFirstRing(r *ring.Ring) {
	e := m.env
	if !e.Successor {
		m.repair.ResumeStale(r)
	}
	if len(e.Transfers.Others()) == 0 {
		m.repair.RingIsCurrent()
		return
	}
	if !e.Successor {
		m.repair.AfterRestart(r)
	}
	m.hints.WaitAfterRestart(r, e.Successor)
}

// switchRing does the part of install that needs the ownership lock. It returns the data that has arrived.
func (m *Manager) switchRing() (arrivals []*handoff.Arrival) {
	m.slots.Ownership.Lock()
	defer m.slots.Ownership.Unlock()
	e := m.env
	pinned := e.Journal.Epoch() // read first: it only rises to rings that were in force
	old, r := m.slots.Ring(), e.Rings.Ring()
	if r.Epoch < max(old.Epoch, pinned) || r.Epoch == old.Epoch && r.Try() == old.Try() || e.Ctx.Err() != nil {
		return nil
	}
	// A slot that is used from now on must not meet its old list, nor be deleted as a mere copy.
	if err := e.Journal.PinEpoch(max(r.Policy.Placed, r.Resized())); err != nil {
		return nil // the node stops
	}
	highest := uint64(0)
	for p := range ring.Partition(r.Q()) {
		watermark, _ := e.Config.ByService.Of(lack.Others, p)
		highest = max(highest, watermark)
	}
	e.Accept(highest)
	e.Clock.ObserveTrusted(highest) // no write may be stamped below a GC watermark
	if old.Epoch == 0 {
		m.beforeFirstRing(r)
	}
	var changed []ring.Partition
	recounted := old.N != r.N || !maps.Equal(old.Policy.Services, r.Policy.Services) // these raise no gen
	var noting sync.WaitGroup                                                        // slots that write to the journal share its syncs, since requests wait meanwhile
	for p := range ring.Partition(r.Q()) {
		if old.Gen(p) != r.Gen(p) {
			changed = append(changed, p)
			if a := m.handoffs.Committed(r, p); a != nil {
				arrivals = append(arrivals, a)
				noting.Go(func() { m.takeOver(old, r, p, a); a.Settle() })
			} else if r.Assignments[p].Forced != 0 {
				noting.Go(func() { m.takeOver(old, r, p, nil) })
			} else {
				m.takeOver(old, r, p, nil)
			}
		} else if recounted {
			changed = append(changed, p)
		}
	}
	noting.Wait()
	m.slots.HoldWhileDemoting(r)
	m.slots.SetRing(r)
	for _, svc := range e.Services {
		for _, p := range changed {
			m.slots.RefreshGate(svc, p)
		}
	}
	for _, a := range arrivals {
		a.Open()
	}
	return arrivals
}

// takeOver prepares the slots of p that ring r gives to this node and old did not. a is the
// data that was handed over, nil if none.
func (m *Manager) takeOver(old, r *ring.Ring, p ring.Partition, a *handoff.Arrival) {
	for _, svc := range m.env.Services {
		if !svc.PlacedOn(r, p, m.env.Node) {
			continue
		}
		if svc.Dormant(old) && old.Place(p, m.env.Node) >= 0 { // all its slots begin empty
			continue
		}
		had := svc.PlacedOn(old, p, m.env.Node)
		if !had {
			m.hints.WaitAsSuccessor(svc, r, p)
		}
		fills, err := m.repair.NoticeForced(svc, old, r, p, a.Brings(svc))
		switch {
		case err != nil:
		case fills || had:
			continue
		case a.Brings(svc):
			err = a.Activate(svc, r)
		case old.Policy.Placing != 0 && r.Policy.Placed > old.Epoch && !r.Assignments[p].Replicas[r.Place(p, m.env.Node)].CatchingUp:
			// The partition was unused.
		case old.Epoch > 0: // at the start, existing slots need nothing
			err = m.startEmpty(svc, r, p)
		}
		m.slots.SetLost(svc, p, err)
		if err != nil && a.Brings(svc) {
			a.Fail(svc)
		}
	}
}

var errNoData = errors.New("no transfer has delivered it")

// startEmpty prepares a slot that has come without data. That is an error unless the slot is being added.
func (m *Manager) startEmpty(svc *service.Service, r *ring.Ring, p ring.Partition) error {
	if err := m.env.Journal.PinEpoch(r.Epoch); err != nil {
		return err
	}
	if r.Assignments[p].Replicas[r.Place(p, m.env.Node)].CatchingUp {
		return m.slots.Drop(svc, p) // a leftover file is stale
	}
	if svc.BuiltIn { // the transfer has begun before the service had slots
		m.env.NoteLoss(svc.Slot(p), errNoData.Error())
		return nil
	}
	// Journaled, so that the empty slot does not pass for complete after a restart either.
	return errors.Join(errNoData, m.env.Journal.MarkFile(svc.File(p)))
}
