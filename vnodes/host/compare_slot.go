package host

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// idleWait limits how long comparisons wait for a worker, which may be stuck.
const idleWait = 2 * time.Second

// comparedSlot is one side's slot in a comparison, at one gen. Its vnode and its file
// are opened only when the trees differ: most slots of a node may be idle.
type comparedSlot struct {
	slots *slotTable
	svc   *service
	p     ring.Partition
	gen   uint64
	v     *vnode // nil: not opened
	pull  bool   // for a conversion, which cannot wait for transfers or hints
}

// begin reports what keeps the slot from being compared.
func (s *comparedSlot) begin() error {
	switch {
	case s.pull:
	case s.slots.moving(s.p):
		return wire.Errorf(wire.Unavailable, "partition %d is moving", s.p)
	case s.slots.ring().Policy.Pending[s.slots.node] != 0: // it might pass on a record that was deleted
		return wire.Errorf(wire.Unavailable, "partition %d is being converted", s.p)
	case s.slots.workers.groups.catchesUp(s.svc.slot(s.p)): // the trees would differ, and both sides scan in vain
		return wire.Errorf(wire.NotReadable, "this replica is catching up with its leader")
	}
	if v := s.svc.vnodes[s.p].Load(); v != nil {
		ctx, cancel := context.WithTimeout(s.slots.ctx, idleWait)
		defer cancel()
		if err := v.idle(ctx); err != nil { // behind any new gate
			return err
		}
	}
	return s.still()
}

// still returns nil if the slot can still be compared.
func (s *comparedSlot) still() error {
	v := s.svc.vnodes[s.p].Load()
	if s.v != nil && v != s.v {
		return wire.Errorf(wire.NotReadable, "this replica has got a new file")
	}
	var g gate
	if v != nil {
		g = *v.gate.Load()
	} else {
		g = s.slots.gate(s.svc, s.p)
	}
	switch {
	case g.gen != s.gen:
		return wire.Errorf(wire.Stale, "gen %d is in force here, not %d", g.gen, s.gen)
	case g.phase == lost:
		return wire.Errorf(wire.NotReadable, "this replica has lost its data: %s", g.reason)
	case g.phase != serving && !(s.pull && (g.phase == recovering || g.phase == sealed || g.retiring)):
		return wire.Errorf(wire.NotReadable, "this replica does not serve now")
	case s.slots.damaged(s.svc.slot(s.p)):
		return wire.Errorf(wire.NotReadable, "this replica is damaged")
	}
	return nil
}

// open returns the slot's vnode, with all accepted writes durable.
func (s *comparedSlot) open() (*vnode, error) {
	if s.v != nil {
		return s.v, nil
	}
	v, werr := s.slots.open(s.svc, s.p, s.gen)
	if werr != nil {
		return nil, werr
	}
	if err := v.check(); err != nil {
		return nil, err
	}
	s.v = v
	return v, errors.Join(v.store.Sync(), s.still())
}

// tree is the slot's hash tree.
func (s *comparedSlot) tree() (storage.Tree, error) {
	if s.v == nil && s.svc.vnodes[s.p].Load() == nil {
		if t, ok := s.slots.idleTree(slotFile(s.svc, s.p)); ok {
			return t, nil
		}
	}
	v, err := s.open()
	if err != nil {
		return storage.Tree{}, err
	}
	return v.store.Tree()
}

// scanTime is a guess at how long it takes to read the slot's records; 0 if it is idle, or requests wait.
func (s *comparedSlot) scanTime() time.Duration {
	if s.v == nil || s.pull {
		return 0
	}
	d := s.v.store.estimate()
	return time.Duration(float64(d.Bytes+64*d.Records) / scanRate * float64(time.Second))
}

// idleTree returns a store's hash tree without opening it, if it has no file or is not in use.
func (e *env) idleTree(name string) (t storage.Tree, ok bool) {
	switch {
	case e.disk == nil:
		return t, false
	case !e.journal.HasFile(name):
		return t, true
	}
	return e.disk.IdleTree(name)
}
