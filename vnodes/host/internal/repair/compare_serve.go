package repair

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// comparesServed limits the concurrent comparisons that other nodes drive here.
const comparesServed = 4

// serve is the other side of a comparison.
func (cp *comparer) serve(ctx context.Context, in *transfer.Inbound) error {
	var open compareOpen
	if err := in.Decode(&open); err != nil {
		return err
	}
	served := cp.served.Add(1)
	defer cp.served.Add(-1)
	if served > comparesServed && !open.Pull { // requests wait for a pull
		return wire.Errorf(wire.Overload, "this node takes part in %d comparisons already", comparesServed)
	}
	if len(open.Sums) > 0 {
		return cp.serveSums(ctx, in, open)
	}
	if len(open.Settle) > 0 {
		return cp.serveSettle(ctx, in, open)
	}
	side, err := cp.admit(ctx, in, open)
	if err == nil {
		err = in.Accept(nil)
	}
	if err != nil {
		return err
	}
	for f, ok := in.Next(); ok; f, ok = in.Next() {
		body, err := cp.answerCompare(side, &f)
		if err != nil {
			in.Fail(&f, err)
			break
		}
		cp.rate.Pass(cp.Ctx, len(f.Body)+len(body))
		if err := in.OK(&f, body); err != nil {
			break
		}
	}
	return nil
}

// admit finds the slot to compare.
func (cp *comparer) admit(ctx context.Context, in *transfer.Inbound, open compareOpen) (*comparedSlot, error) {
	svc, err := cp.ServiceNamed(open.Service)
	if err != nil {
		return nil, err
	}
	if err := cp.admitDriver(ctx, in, open); err != nil {
		return nil, err
	}
	side := &comparedSlot{Needs: cp.Needs, svc: svc, p: in.Partition(), gen: in.First.Gen, pull: open.Pull}
	return side, side.begin()
}

// admitDriver pins the driver's ring, and with it that ring's GC watermarks. It refuses if this node goes first.
func (cp *comparer) admitDriver(ctx context.Context, in *transfer.Inbound, open compareOpen) error {
	if err := cp.Slots.Fetch(ctx, in.Epoch()); err != nil {
		return err
	}
	if err := cp.Slots.PinRing(); err != nil {
		return err
	}
	if p := in.Partition(); !open.Pull && cp.leads(p, open.From) {
		return wire.Errorf(wire.Overload, "this node compares partition %d itself", p)
	}
	return nil
}

// leads reports whether this node is comparing p itself and precedes node in the list. That
// breaks the tie when both start at once.
func (cp *comparer) leads(p ring.Partition, node ring.NodeID) bool {
	r := cp.Slots.Ring()
	cp.mu.Lock()
	defer cp.mu.Unlock()
	return cp.busy[p] && r.Place(p, cp.Node) < r.Place(p, node)
}

// answerCompare answers one question of the driver, or merges what it sends.
func (cp *comparer) answerCompare(side *comparedSlot, f *wire.Frame) ([]byte, error) {
	if err := side.still(); err != nil {
		return nil, err
	}
	if f.Kind == wire.KindRequest && len(f.Body) > 0 && f.Body[0] == askTree {
		var theirs storage.Tree
		if !theirs.Parse(f.Body[1:]) {
			return nil, wire.Errorf(wire.BadRequest, "a hash tree of %d bytes", len(f.Body)-1)
		}
		own, err := side.tree()
		leaves := storage.Differing(&theirs, &own)
		return leaves[:], err
	}
	v, err := side.open()
	switch {
	case err != nil:
		return nil, err
	case f.Kind == wire.KindChunk:
		writes, err := storage.ParseWrites(f.Body)
		if err != nil {
			return nil, wire.Errorf(wire.BadRequest, "%v", err)
		}
		if err := mergeTrusted(cp.Env, v, slot.FromReplica, writes); err != nil {
			return nil, err
		}
		cp.counts.received.Add(int64(len(writes)))
		return nil, nil
	case f.Kind != wire.KindRequest || len(f.Body) == 0:
		return nil, wire.Errorf(wire.BadRequest, "unexpected frame of kind %d", f.Kind)
	}
	return cp.listCompared(v, side.pull, f.Body[0], f.Body[1:])
}

// listCompared answers what the driver asks of single records. urgent says that requests wait for that.
func (cp *comparer) listCompared(v *slot.Vnode, urgent bool, question byte, body []byte) ([]byte, error) {
	switch question {
	case askHeads:
		var leaves storage.Leaves
		if len(body) < len(leaves) {
			return nil, wire.Errorf(wire.BadRequest, "%v", wire.ErrBody)
		}
		return pageOfHeads(cp.scan(v, urgent), (*storage.Leaves)(body), body[len(leaves):])
	case askRecords:
		keys, err := parseKeys(body)
		if err != nil || len(keys) > fetchAtOnce {
			return nil, wire.Errorf(wire.BadRequest, "%d keys: %v", len(keys), err)
		}
		b, err := recordsOf(v.Store, keys, cp.Config.ChunkBytes)
		if err == nil {
			cp.counts.sent.Add(int64(len(keys)))
		}
		if !urgent {
			cp.Pacer.Out.Pass(cp.Ctx, len(b))
		}
		return b, err
	}
	return nil, wire.Errorf(wire.BadRequest, "unknown question %q", question)
}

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
	switch verdict := s.Slots.DecideByConversion(admission.Compare); {
	case s.pull:
	case s.Slots.Moving(s.p):
		return wire.Errorf(wire.Unavailable, "partition %d is moving", s.p)
	case !verdict.Runs():
		return verdict.Err()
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
	kind := admission.Compare
	if s.pull {
		kind = admission.Collect
	}
	switch verdict := g.Decide(kind); {
	case g.Gen != s.gen:
		return wire.Errorf(wire.Stale, "gen %d is in force here, not %d", g.Gen, s.gen)
	case !verdict.Runs():
		return verdict.Err()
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
	return v.Store.BackgroundTree()
}

// scanTime is a guess at how long it takes to read the slot's records; 0 if it is idle, or requests wait.
func (s *comparedSlot) scanTime() time.Duration {
	if s.v == nil || s.pull {
		return 0
	}
	return scanTime(s.v.Store.Glance())
}

// scanTime is a guess at how long it takes to read the records of d.
func scanTime(d storage.Digest) time.Duration {
	return time.Duration(float64(d.Bytes+scan.RecordBytes*d.Records) / scanRate * float64(time.Second))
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
