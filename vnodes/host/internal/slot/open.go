package slot

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Get returns the vnode of a slot, nil unless it is open. It takes no lock.
func (t *Table) Get(svc *service.Service, p ring.Partition) *Vnode {
	return t.cells[svc.Index][p].vnode.Load()
}

// All lists the slots' vnodes that are open.
func (t *Table) All() (open []*Vnode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, svc := range t.Services {
		for p := range ring.Partition(svc.Partitions) {
			if v := t.Get(svc, p); v != nil {
				open = append(open, v)
			}
		}
	}
	return open
}

// Open returns the vnode of a slot, starting it on first use. gen is that of the caller's ring, or 0.
func (t *Table) Open(svc *service.Service, p ring.Partition, gen uint64) (*Vnode, error) {
	if v := t.Get(svc, p); v != nil {
		return v, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.Get(svc, p); v != nil {
		return v, nil
	}
	if t.Ctx.Err() != nil {
		return nil, wire.Errorf(wire.ShuttingDown, "the node is stopping")
	}
	r := t.installed
	if !svc.PlacedOn(r, p, t.Node) {
		if gen > uint64(r.Gen(p)) {
			return nil, wire.Errorf(wire.Behind, "")
		}
		return nil, wire.Errorf(wire.Moved, "")
	}
	s := t.states[svc.Slot(p)]
	if s.Stage == Aside {
		return nil, wire.Errorf(wire.NotReadable, "partition %d of service %s is being rebuilt", p, svc.Name)
	}
	if s.Lost != "" {
		return nil, wire.Errorf(wire.Unavailable, "%s", s.Lost)
	}
	if r.Policy.Placing != 0 && !t.Journal.HasFile(svc.File(p)) {
		return nil, ErrPlacing
	}
	return t.start(svc, p, nil, t.gateLocked(svc, r, p)), nil
}

// OpenLeftover returns the vnode of a slot that has left this node, to read its records; nil if the slot is back.
func (t *Table) OpenLeftover(svc *service.Service, p ring.Partition) *Vnode {
	t.Ownership.Lock() // a slot that returns has no vnode between Drop and Adopt
	defer t.Ownership.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	if svc.PlacedOn(t.installed, p, t.Node) {
		return nil
	}
	if v := t.Get(svc, p); v != nil {
		return v
	}
	return t.start(svc, p, nil, t.gateLocked(svc, t.installed, p))
}

// Adopt starts a slot's vnode on a store that a handoff has delivered. It holds requests
// until refreshGate.
func (t *Table) Adopt(svc *service.Service, p ring.Partition, st storage.Store, gen ring.Gen) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.start(svc, p, st, Gate{Gen: uint64(gen), Phase: admission.Recovering})
}

// start starts a slot's vnode. Its file is opened on demand if opened is nil. t.mu is held.
func (t *Table) start(svc *service.Service, p ring.Partition, opened storage.Store, g Gate) *Vnode {
	cell := &t.cells[svc.Index][p].vnode
	st := t.newStore(svc, svc.Slot(p), cell.Load)
	if opened != nil {
		st.Use(opened)
	}
	v := t.startWorker(svc, svc.Slot(p), st, g)
	cell.Store(v)
	return v
}

// StartFallback starts a vnode that keeps hints. The caller owns it, and current returns the one that it has for id.
func (t *Table) StartFallback(svc *service.Service, id service.VnodeID, current func() *Vnode) *Vnode {
	return t.startWorker(svc, id, t.newStore(svc, id, current), Gate{Gen: math.MaxUint64})
}

// newStore makes a vnode's store. The journal lists a slot's file from its creation until it is dropped, so that a
// lost one is noticed. A report of damage holds as long as the current vnode uses the store.
func (t *Table) newStore(svc *service.Service, id service.VnodeID, current func() *Vnode) *slotstore.Store {
	identity := t.Identity(svc, id.Partition, id.Fallback)
	own := id.Fallback == ""
	s := &slotstore.Store{Name: svc.File(id.Partition)}
	if !own {
		s.Name = svc.HintFile(id.Partition, id.Fallback)
	}
	s.Saw = func(err error) {
		t.Faults.Report(env.Report{Name: s.Name, Err: err, Still: func() bool {
			v := current()
			return v != nil && v.Store == s
		}})
	}
	s.Open = func() (storage.Store, error) {
		st, err := t.Storage.Open(identity, s.Name)
		if errors.Is(err, fs.ErrNotExist) && t.Journal.HasFile(s.Name) {
			return nil, fmt.Errorf("%w: its file is gone", storage.ErrCorrupt)
		}
		if err == nil {
			t.Observe(svc, st.MaxTime())
		}
		return st, err
	}
	s.Create = func() (storage.Store, error) {
		st, err := t.Storage.Create(identity, s.Name)
		if err != nil || !own {
			return st, err
		}
		if err := t.Journal.MarkFile(s.Name); err != nil {
			return nil, errors.Join(err, st.Drop())
		}
		return st, nil
	}
	return s
}

// Drop stops a slot's vnode and deletes its file, if it has either. t.Ownership is held.
func (t *Table) Drop(svc *service.Service, p ring.Partition) error {
	name := svc.File(p)
	t.mu.Lock()
	v := t.cells[svc.Index][p].vnode.Swap(nil)
	t.mu.Unlock()
	if v != nil {
		v.Stop()
	}
	if err := t.Logs.Reset(svc, p, false); err != nil { // first: it describes the records
		if v != nil {
			err = errors.Join(err, v.Store.Close())
		}
		return err
	}
	if v != nil {
		if err := v.Store.Drop(); err != nil {
			t.Log.Warn("slot's file not closed", "service", svc.Name, "partition", p, "err", err)
		}
	}
	if t.Journal.HasFile(name) {
		if err := errors.Join(t.Storage.Remove(name), t.Journal.UnmarkFile(name)); err != nil {
			return err
		}
	}
	if v == nil {
		return nil
	}
	if d, ok := (*v.user.Load()).(vnodes.Dropper); ok {
		var own sync.WaitGroup // the caller's goroutine may be the program's; see contain.Pool.Run
		own.Go(func() { v.hook(t.Ctx, "Dropped", func() error { d.Dropped(); return nil }) })
		own.Wait()
	}
	return nil
}

// Retire stops a slot's vnode and marks its log as lost, so that its file can be quarantined. The slot's stage is
// Aside then. It fails while a handoff is proposed, because the slot may belong to another node already.
// Ownership is held.
func (t *Table) Retire(svc *service.Service, p ring.Partition) error {
	v, err := t.detach(svc, p)
	if err != nil {
		return err
	}
	if v != nil {
		v.Stop()
		v.Store.Retire()
	}
	return t.Logs.Reset(svc, p, true)
}

// detach takes a slot's vnode out of the table and returns it; nil if it was not open.
func (t *Table) detach(svc *service.Service, p ring.Partition) (*Vnode, error) {
	refuseOpen := func() { // t.mu is held
		s := t.states[svc.Slot(p)]
		s.Stage = Aside
		t.states[svc.Slot(p)] = s
	}
	for {
		t.mu.Lock()
		session, proposes := t.proposals[p]
		v := t.Get(svc, p)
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
		ran := v.Do(func(v Turn) {
			g, ok := v.Gate().withoutFile()
			if !ok {
				return
			}
			t.mu.Lock()
			refuseOpen()
			t.cells[svc.Index][p].vnode.CompareAndSwap(v.vnode, nil)
			t.mu.Unlock()
			v.SetGate(g)
			shut = true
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
