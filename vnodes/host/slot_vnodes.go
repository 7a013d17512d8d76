package host

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// all lists the slots' vnodes that are open.
func (t *slotTable) all() (open []*vnode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, svc := range t.services {
		for p := range svc.vnodes {
			if v := svc.vnodes[p].Load(); v != nil {
				open = append(open, v)
			}
		}
	}
	return open
}

// open returns the vnode of a slot, starting it on first use.
func (t *slotTable) open(svc *service, p ring.Partition, gen uint64) (*vnode, *wire.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := svc.vnodes[p].Load(); v != nil {
		return v, nil
	}
	if t.ctx.Err() != nil {
		return nil, wire.Errorf(wire.ShuttingDown, "the node is stopping")
	}
	r := t.installed
	if !svc.placedOn(r, p, t.node) {
		if gen > uint64(r.Gen(p)) {
			return nil, wire.Errorf(wire.Behind, "")
		}
		return nil, wire.Errorf(wire.Moved, "")
	}
	s := t.states[svc.slot(p)]
	if s.stage == repairAside {
		return nil, wire.Errorf(wire.NotReadable, "partition %d of service %s is being rebuilt", p, svc.Name)
	}
	if s.lost != "" {
		return nil, wire.Errorf(wire.Unavailable, "%s", s.lost)
	}
	return t.start(svc, p, nil, t.gateLocked(svc, r, p)), nil
}

// openLeftover returns the vnode of a slot that has left this node, to read its records.
func (t *slotTable) openLeftover(svc *service, p ring.Partition) *vnode {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := svc.vnodes[p].Load(); v != nil {
		return v
	}
	return t.start(svc, p, nil, t.gateLocked(svc, t.installed, p))
}

// adopt starts a slot's vnode on a store that a handoff has delivered. It holds requests
// until refreshGate.
func (t *slotTable) adopt(svc *service, p ring.Partition, st storage.Store, gen ring.Gen) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.start(svc, p, st, gate{gen: uint64(gen), phase: recovering})
}

// start starts a slot's vnode. Its file is opened on demand if opened is nil. t.mu is held.
func (t *slotTable) start(svc *service, p ring.Partition, opened storage.Store, g gate) *vnode {
	st := t.newStore(svc, p)
	if opened != nil {
		st.inner.Store(&opened)
	}
	v := t.workers.start(svc, svc.slot(p), t, st, g)
	svc.vnodes[p].Store(v)
	return v
}

// newStore makes a slot's store. The journal lists its file from creation until it is dropped,
// so that a lost file is noticed.
func (t *slotTable) newStore(svc *service, p ring.Partition) *slotStore {
	id, name := t.identity(svc, p, ""), slotFile(svc, p)
	return &slotStore{
		name: name,
		saw:  t.faults.reporter(svc.vnodes[p].Load),
		open: func() (storage.Store, error) {
			st, err := t.storage.Open(id, name)
			if errors.Is(err, fs.ErrNotExist) && t.journal.HasFile(name) {
				return nil, fmt.Errorf("%w: its file is gone", storage.ErrCorrupt)
			}
			if err != nil {
				return nil, err
			}
			t.stamps.observe(svc, st.MaxTime())
			return st, nil
		},
		create: func() (storage.Store, error) {
			st, err := t.storage.Create(id, name)
			if err != nil {
				return nil, err
			}
			if err := t.journal.MarkFile(name); err != nil {
				return nil, errors.Join(err, st.Drop())
			}
			return st, nil
		},
	}
}

// drop stops a slot's vnode and deletes its file, if it has either. t.ownership is held.
func (t *slotTable) drop(svc *service, p ring.Partition) error {
	name := slotFile(svc, p)
	t.mu.Lock()
	v := svc.vnodes[p].Swap(nil)
	t.mu.Unlock()
	if v != nil {
		v.stop()
	}
	if err := t.workers.groups.store.replace(svc, p, new(groupState)); err != nil { // first: it describes the records
		if v != nil {
			err = errors.Join(err, v.store.Close())
		}
		return err
	}
	if v != nil {
		if err := v.store.Drop(); err != nil {
			t.log.Warn("slot's file not closed", "service", svc.Name, "partition", p, "err", err)
		}
	}
	if t.journal.HasFile(name) {
		if err := errors.Join(t.storage.Remove(name), t.journal.UnmarkFile(name)); err != nil {
			return err
		}
	}
	if v == nil {
		return nil
	}
	if d, ok := (*v.user.Load()).(vnodes.Dropper); ok {
		v.hook("Dropped", func() error { d.Dropped(); return nil })
	}
	return nil
}

// detach takes a slot's vnode out of use so that its file can be quarantined, and returns it;
// nil if it was not open. It fails while a handoff is proposed, because the slot may belong to
// another node already.
func (t *slotTable) detach(svc *service, p ring.Partition) (*vnode, error) {
	refuseOpen := func() { // t.mu is held
		s := t.states[svc.slot(p)]
		s.stage = repairAside
		t.states[svc.slot(p)] = s
	}
	for {
		t.mu.Lock()
		session, proposes := t.proposals[p]
		v := svc.vnodes[p].Load()
		if proposes {
			t.mu.Unlock()
			return nil, fmt.Errorf("the outcome of session %s is not known yet", session.ID)
		}
		if v == nil {
			refuseOpen()
		}
		t.mu.Unlock()
		if v == nil {
			return nil, nil
		}
		shut := false
		ran := v.do(func(v *vnode) {
			g := *v.gate.Load()
			if shut = g.phase != proposed; !shut {
				return
			}
			t.mu.Lock()
			refuseOpen()
			svc.vnodes[p].CompareAndSwap(v, nil)
			t.mu.Unlock()
			g.phase = catching // a transfer that has it sealed fails
			v.setGate(g)
		})
		switch {
		case !ran:
			continue // another one has taken its place
		case !shut:
			return nil, errors.New("a transfer of the partition has been proposed")
		}
		return v, nil
	}
}
