package handoff

import (
	"context"
	"errors"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// target serves the streams that bring records here: partitions and hints.
type target struct {
	*env.Env
	Needs
	staging *staging
}

// receiver is the target's side of one handoff stream.
type receiver struct {
	target   *target
	open     transfer.Opening
	p        ring.Partition
	services map[uint32]*service.Service
	staging  *staged                // of ModeStage
	arrived  *staged                // of ModeStage: the data of a session that is ready already; see reopenIfReady
	merging  map[string]*slot.Vnode // of ModeMerge: as they were at the beginning
	ready    bool                   // all is verified and noted: nothing may follow
}

// receive serves a handoff stream.
func (ht *target) receive(ctx context.Context, in *transfer.Inbound) error {
	rc := &receiver{target: ht, p: in.Partition(), services: make(map[uint32]*service.Service)}
	if err := rc.begin(ctx, in); err != nil {
		return err
	}
	span := rc.trace()
	defer func() { endSpan(span, rc.outcome()) }()
	var has any
	if rc.open.Mode == transfer.ModeStage {
		leave, err := rc.enter(in.Stream)
		if err != nil {
			return err
		}
		defer leave()
		has = rc.kept()
	}
	if err := ht.Failpoint(wire.TargetOpened); err != nil {
		return err
	}
	if err := in.Accept(has); err != nil {
		return err
	}
	acks := newAcks(in, rc)
	defer acks.end()
	for {
		f, ok := in.Next()
		if !ok {
			return nil
		}
		many := f.Kind == wire.KindChunk && f.Flags&wire.FlagSealed == 0 && rc.open.Session.ID != ""
		// Throttle before the acknowledgement, which the sender counts as progress. An empty chunk has one byte.
		if many && len(f.Body) > 1 {
			passed := ht.Pacer.In.Pass(ctx, len(f.Body))
			if !passed {
				return nil
			}
		}
		outcome := rc.takePaced(ctx, &f, many)
		more := acks.add(&f, outcome)
		if !more {
			return nil
		}
	}
}

// begin reads and checks what the stream is for.
func (rc *receiver) begin(ctx context.Context, in *transfer.Inbound) error {
	if err := in.Decode(&rc.open); err != nil {
		return err
	}
	if err := rc.passed(wire.TargetAsked); err != nil {
		return err
	}
	for _, name := range rc.open.Services {
		svc, err := rc.target.ServiceNamed(name)
		if err != nil {
			return err
		}
		rc.services[svc.ID] = svc
	}
	switch rc.open.Mode {
	case transfer.ModeStage, transfer.ModeMerge:
		if err := rc.target.HasRoomFor("the partition was not taken", rc.open.Bytes); err != nil {
			return err
		}
		if err := rc.checkSession(ctx, in.Epoch()); err != nil || rc.open.Mode == transfer.ModeStage {
			return err
		}
		return rc.checkCopies()
	case transfer.ModeHints, transfer.ModeCopy, transfer.ModeLeft:
		return nil // each chunk passes the gate
	case transfer.ModeKeep:
		if rc.open.For == "" || rc.open.For == rc.target.Node {
			return wire.Errorf(wire.BadRequest, "hints to keep must name another node as their owner")
		}
		return nil
	}
	return wire.Errorf(wire.BadRequest, "handoff mode %q", rc.open.Mode)
}

// checkSession admits only a session that is open in the ring in force, so that
// the stream of an aborted one can have no effect.
func (rc *receiver) checkSession(ctx context.Context, epoch ring.Epoch) error {
	if err := rc.target.Slots.Fetch(ctx, epoch); err != nil {
		return err
	}
	if rc.open.Session.Partition != rc.p || !slices.Contains(rc.target.Transfers.Sessions(), rc.open.Session) {
		return wire.Errorf(wire.Conflict, "session %s is not open", rc.open.Session.ID)
	}
	if err := rc.checkServices(); err != nil {
		return err
	}
	return rc.target.Slots.PinRing() // so that a restart can tell how the session ended
}

// checkServices refuses a session that leaves out a service, as a source of an older version may.
func (rc *receiver) checkServices() error {
	s := &rc.open.Session
	for _, svc := range rc.target.Involved(s, rc.target.Slots.Ring()) {
		if rc.services[svc.ID] == nil {
			return wire.Errorf(wire.Refused, "service %s is not running on node %s, or has fewer replicas there", svc.Name, s.From)
		}
	}
	return mayMove(rc.target.Env, s)
}

// installCommitted fetches the ring that commits a session straight from its source. The ring
// would arrive anyway, but writers are waiting.
func (ht *target) installCommitted(from ring.NodeID, epoch ring.Epoch) error {
	ctx, cancel := context.WithTimeout(ht.Ctx, ht.Wait(slot.FetchTimeout, roundtrip.Call))
	defer cancel()
	err := ht.Rings.Fetch(ctx, epoch, from)
	ht.Slots.Install()
	return err
}

// takePaced is take, paced as bulk work unless writers wait for the frame.
func (rc *receiver) takePaced(ctx context.Context, f *wire.Frame, many bool) (done <-chan error) {
	if !many || rc.open.Mode != transfer.ModeStage { // merging waits for the disk
		return rc.take(f)
	}
	admitted := rc.target.Valve.AwaitBulk(ctx, pressure.FileCost(len(f.Body)))
	if !admitted {
		return settled(storage.ErrClosed)
	}
	if !transfer.TakePaced(ctx, rc.target.Env, f, func() { done = rc.take(f) }) {
		return settled(ctx.Err())
	}
	return done
}

// passed is the failpoint p in a session's stream; hints have none.
func (rc *receiver) passed(p wire.Failpoint) error {
	if rc.open.Mode != transfer.ModeStage && rc.open.Mode != transfer.ModeMerge {
		return nil
	}
	return rc.target.Failpoint(p)
}

// checkCopies admits a session that removes a replica only if this node's copy is intact: it
// may be the only one left afterwards.
func (rc *receiver) checkCopies() error {
	rc.merging = make(map[string]*slot.Vnode)
	for _, svc := range rc.services {
		v, werr := rc.target.Slots.Open(svc, rc.p, 0)
		if werr != nil {
			return werr
		}
		rc.merging[svc.Name] = v
		if rc.target.Disk != nil {
			found, err := rc.target.Disk.Verify(v.Store.Name)
			if err := errors.Join(found, err); err != nil {
				return err
			}
		}
	}
	return rc.stillWhole()
}

// stillWhole fails if a copy was found damaged since checkCopies: the merged records may be in
// a quarantined file.
func (rc *receiver) stillWhole() error {
	for name, v := range rc.merging {
		if now := rc.target.Slots.Get(v.Service, rc.p); now != v || rc.target.Slots.Damaged(v.ID) {
			return wire.Errorf(wire.Unavailable, "service %s: this copy is damaged, and is rebuilt first", name)
		}
	}
	return nil
}

// take handles one frame. What it returns tells when that is done, and how.
func (rc *receiver) take(f *wire.Frame) (done <-chan error) {
	if err := rc.reopenIfReady(); err != nil {
		return settled(err)
	}
	if f.Kind == wire.KindRequest && f.Flags&wire.FlagLast != 0 {
		if rc.ready {
			return settled(rc.target.installCommitted(rc.open.Session.From, ring.Epoch(f.Epoch)))
		}
		return settled(rc.end(f))
	}
	svc, writes, err := rc.records(f)
	if err != nil {
		return settled(err)
	}
	if rc.open.Mode == transfer.ModeStage {
		return rc.stage(svc, writes)
	}
	return settled(rc.merge(svc, writes))
}

// records decodes a chunk.
func (rc *receiver) records(f *wire.Frame) (*service.Service, []storage.Write, error) {
	svc := rc.services[f.Service]
	switch {
	case rc.ready:
		return nil, nil, wire.Errorf(wire.BadRequest, "unexpected frame after the last one")
	case f.Kind != wire.KindChunk || svc == nil:
		return nil, nil, wire.Errorf(wire.BadRequest, "unexpected frame of kind %d for service %d", f.Kind, f.Service)
	}
	writes, err := storage.ParseWrites(f.Body)
	if err != nil {
		return nil, nil, wire.Errorf(wire.BadRequest, "%v", err)
	}
	for i := range writes {
		rc.target.Observe(svc, writes[i].Record.Stamp.Time)
	}
	return svc, writes, rc.passed(wire.TargetChunk)
}

// merge merges a chunk into this node's own slot, or its hint store for another.
func (rc *receiver) merge(svc *service.Service, writes []storage.Write) error {
	if rc.open.Mode == transfer.ModeKeep {
		return rc.target.Hints.Keep(svc, rc.p, rc.open.For, writes)
	}
	v, err := rc.target.Slots.Open(svc, rc.p, 0)
	if err != nil {
		return err
	}
	// A slot without a file has collected no tombstones, so old records cannot undo a delete there.
	unfilled := rc.open.Mode == transfer.ModeLeft && !rc.target.HadFile(svc, rc.p)
	if rc.open.Mode == transfer.ModeMerge || rc.open.Mode == transfer.ModeCopy || unfilled {
		return v.MergeFrom(slot.FromReplica, writes)
	}
	return v.MergeFrom(slot.FromHints, writes)
}

// trace begins the span of a handoff stream's receiver, if the sender's is traced.
func (rc *receiver) trace() wire.Span {
	parent := wire.ParseTrace(rc.open.Trace)
	if t := rc.target.Config.Tracer; t != nil && parent.Sampled() {
		return t.Start(parent, "receive handoff", wire.SpanInfo{Kind: wire.SpanServer, Partition: int(rc.p), Peer: string(rc.open.Session.From)})
	}
	return nil
}

// outcome is nil if the stream reached READY.
func (rc *receiver) outcome() error {
	if rc.ready {
		return nil
	}
	return wire.Errorf(wire.Maybe, "the stream ended before all was verified")
}
