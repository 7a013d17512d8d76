package repair

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// idleWait limits how long comparisons wait for a worker, which may be stuck.
const idleWait = 2 * time.Second

// comparedSlot is one side's slot in a comparison, at one gen. Its vnode and its file
// are opened only when the trees differ: most slots of a node may be idle.
type comparedSlot struct {
	Needs
	svc  *service.Service
	p    ring.Partition
	gen  uint64
	v    *slot.Vnode // nil: not opened
	pull bool        // for a conversion, which cannot wait for transfers or hints
}

// begin reports what keeps the slot from being compared.
func (s *comparedSlot) begin() error {
	switch {
	case s.pull:
	case s.Slots.Moving(s.p):
		return wire.Errorf(wire.Unavailable, "partition %d is moving", s.p)
	case s.Slots.Ring().Policy.Pending[s.Slots.Node] != 0: // it might pass on a record that was deleted
		return wire.Errorf(wire.Unavailable, "partition %d is being converted", s.p)
	case s.Logs.CatchesUp(s.svc.Slot(s.p)): // the trees would differ, and both sides scan in vain
		return wire.Errorf(wire.NotReadable, "this replica is catching up with its leader")
	}
	if v := s.Slots.Get(s.svc, s.p); v != nil {
		ctx, cancel := context.WithTimeout(s.Slots.Ctx, idleWait)
		defer cancel()
		if err := v.Idle(ctx); err != nil { // behind any new gate
			return err
		}
	}
	return s.still()
}

// still returns nil if the slot can still be compared.
func (s *comparedSlot) still() error {
	v := s.Slots.Get(s.svc, s.p)
	if s.v != nil && v != s.v {
		return wire.Errorf(wire.NotReadable, "this replica has got a new file")
	}
	var g slot.Gate
	if v != nil {
		g = *v.Gate()
	} else {
		g = s.Slots.Gate(s.svc, s.p)
	}
	switch {
	case g.Gen != s.gen:
		return wire.Errorf(wire.Stale, "gen %d is in force here, not %d", g.Gen, s.gen)
	case g.Phase == slot.Lost:
		return wire.Errorf(wire.NotReadable, "this replica has lost its data: %s", g.Reason)
	case g.Phase != slot.Serving && !(s.pull && (g.Phase == slot.Recovering || g.Phase == slot.Sealed || g.Retiring)):
		return wire.Errorf(wire.NotReadable, "this replica does not serve now")
	case s.Slots.Damaged(s.svc.Slot(s.p)):
		return wire.Errorf(wire.NotReadable, "this replica is damaged")
	}
	return nil
}

// open returns the slot's vnode, with all accepted writes durable.
func (s *comparedSlot) open() (*slot.Vnode, error) {
	if s.v != nil {
		return s.v, nil
	}
	v, werr := s.Slots.Open(s.svc, s.p, s.gen)
	if werr != nil {
		return nil, werr
	}
	if err := v.Check(); err != nil {
		return nil, err
	}
	s.v = v
	return v, errors.Join(v.Store.Sync(), s.still())
}

// tree is the slot's hash tree.
func (s *comparedSlot) tree() (storage.Tree, error) {
	if s.v == nil && s.Slots.Get(s.svc, s.p) == nil {
		if t, ok := idleTree(s.Slots.Env, s.svc.File(s.p)); ok {
			return t, nil
		}
	}
	v, err := s.open()
	if err != nil {
		return storage.Tree{}, err
	}
	return v.Store.Tree()
}

// scanTime is a guess at how long it takes to read the slot's records; 0 if it is idle, or requests wait.
func (s *comparedSlot) scanTime() time.Duration {
	if s.v == nil || s.pull {
		return 0
	}
	d := s.v.Store.Estimate()
	return time.Duration(float64(d.Bytes+64*d.Records) / scanRate * float64(time.Second))
}

// idleTree returns a store's hash tree without opening it, if it has no file or is not in use.
func idleTree(e *env.Env, name string) (t storage.Tree, ok bool) {
	switch {
	case e.Disk == nil:
		return t, false
	case !e.Journal.HasFile(name):
		return t, true
	}
	return e.Disk.IdleTree(name)
}
