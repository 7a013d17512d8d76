package host

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/fold"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// Dispatch hands r to its vnode without blocking; see wire.Request.Reply. Quick reads and prompt
// requests run on the calling goroutine when they can.
func (m *Manager) Dispatch(r *wire.Request) {
	svc := m.env.Services[r.Service]
	if svc == nil {
		m.env.Fail(r, wire.BadRequest, "unknown service")
		return
	}
	switch {
	case int(r.Partition) >= svc.Partitions:
		m.env.Fail(r, wire.BadRequest, "no such partition")
		return
	case r.Op == wire.OpHintStores:
		m.env.Reply(r, m.hints.ListStores(svc), nil)
		return
	case r.Op == wire.OpBarrier && !r.Exact: // from another node
		m.groups.ServeShortBarrier(r)
		return
	}
	if m.frozen.Load() { // asked before the slot is opened, which may make a file
		verdict := admission.Decide(&admission.Facts{Joining: true}, admission.Request{Kind: admission.KindOf(r.Op)})
		if !verdict.Runs() {
			m.env.FailErr(r, verdict.Err())
			return
		}
	}
	m.hints.CheckRequest(svc, r)
	if r.Op != wire.OpBarrier && (r.Op != wire.OpConsensus || len(r.Effect) > heartbeatSize) {
		m.env.Pacer.Note()
	}
	if r.Flags&wire.FlagFallback != 0 {
		m.hints.Dispatch(svc, r)
		return
	}
	switch v, err := m.slots.Open(svc, ring.Partition(r.Partition), r.Gen); {
	case errors.Is(err, slot.ErrPlacing):
		m.slots.RetryWhenPlaced(r)
	case err == nil:
		v.Dispatch(r)
	case env.AsError(err).Code == wire.Behind:
		m.slots.FetchAndRetry(r)
	default:
		m.env.FailErr(r, err)
	}
}

// ReadNow answers r, an OpRead, if its vnode is open and need not be waited for, as Dispatch
// would; else it reports false, and nothing has happened.
func (m *Manager) ReadNow(r wire.Request) (code wire.Code, reply []byte, ok bool) {
	svc := m.env.Services[r.Service]
	if svc == nil || int(r.Partition) >= svc.Partitions || r.Flags&wire.FlagHeld != 0 {
		return 0, nil, false
	}
	m.hints.CheckRequest(svc, &r)
	if v := m.slots.Get(svc, ring.Partition(r.Partition)); v != nil {
		return v.ReadNow(&r)
	}
	return 0, nil, false
}

// Cover runs one vnode's part of a coverage query, or of a fold: emit is called with its items
// in key order, tombstones included, from the calling goroutine.
func (m *Manager) Cover(ctx context.Context, c *wire.CoverCall, emit func(*wire.Item) error) error {
	svc, p := m.env.Services[c.Service], ring.Partition(c.Partition)
	if svc == nil || int(p) >= svc.Partitions {
		return wire.Errorf(wire.BadRequest, "unknown service or partition")
	}
	if _, ok := svc.Proto.(vnodes.Coverer); !ok && !c.Fold && !calls.IsListing(c.Body) {
		return wire.Errorf(wire.BadRequest, "service %s answers no coverage queries", svc.Name)
	}
	if c.For != "" {
		v := m.hints.Get(service.VnodeID{Service: svc.ID, Partition: p, Fallback: ring.NodeID(c.For)})
		if v == nil { // they went to their owner, which may have been read before they arrived
			return &wire.Error{Code: wire.Moved, Message: "there are no such hints here", Epoch: m.env.Epoch()}
		}
		return cover(ctx, v, c, slot.MayLag, emit)
	}
	m.hints.CheckPause()
	v, err := m.slots.OpenForCover(ctx, svc, c)
	if err != nil {
		return err
	}
	freshness := slot.MayLag
	if svc.Plain && !c.Fold && exact.UsesLog(m.env, svc) {
		freshness = m.groups.TryCatchUp(ctx, svc, p)
		verdict := v.Decide(admission.ExactCover)
		if verdict.Code == wire.Moved {
			return &wire.Error{Code: wire.Moved, Epoch: m.env.Epoch()}
		}
		if freshness == slot.CaughtUp && !verdict.Runs() {
			freshness = slot.MayLag
		}
	}
	if freshness != slot.CaughtUp {
		if err := exact.AwaitLogged(ctx, v); err != nil {
			return err
		}
	}
	return cover(ctx, v, c, freshness, emit)
}

// cover has a fold answered by the toolkit, and any other coverage call by the vnode.
func cover(ctx context.Context, v *slot.Vnode, c *wire.CoverCall, freshness slot.Freshness, emit func(*wire.Item) error) error {
	if c.Fold {
		return fold.Serve(ctx, v, c, emit)
	}
	return parallel.Gated(ctx, func(ctx context.Context) error { return v.Cover(ctx, c, freshness, emit) })
}

// ServeStream answers a stream that another node has opened with the request first. It returns
// when the stream has ended.
func (m *Manager) ServeStream(ctx context.Context, st Stream, first wire.Frame) {
	if !m.env.Tasks.Enter() {
		return
	}
	defer m.env.Tasks.Leave()
	stop := context.AfterFunc(m.env.Ctx, func() { _ = st.Close() })
	defer stop()
	in := transfer.NewInbound(m.env, st, first)
	var err error
	switch op := first.Op; {
	case int(first.Partition) >= m.env.Rings.Ring().Q():
		err = wire.Errorf(wire.BadRequest, "no such partition")
	case op == wire.OpHandoff:
		err = m.handoffs.Serve(ctx, in)
	case op == wire.OpRound:
		err = m.rounds.Serve(ctx, in)
	case op == wire.OpConfirm:
		err = transfer.ServeConfirm(ctx, m.slots, in)
	case op == wire.OpBarrier:
		err = m.groups.ServeBarrier(ctx, in)
	case op == wire.OpHolds, op == wire.OpHintsFor:
		err = m.hints.Serve(ctx, in)
	case op == wire.OpPull, op == wire.OpCompare, op == wire.OpKeeps:
		err = m.repair.Serve(ctx, in)
	default:
		err = wire.Errorf(wire.BadRequest, "operation %d on a stream", op)
	}
	if err != nil {
		in.Fail(&first, err)
	}
}

// Follows returns the leader that this node's replica of p follows; "" if it leads or knows none.
func (m *Manager) Follows(service uint32, p ring.Partition) ring.NodeID {
	return m.groups.Followed(m.env.Services[service], p)
}

// Observe moves the node's clock past a stamp that a replica has shown, unless that is
// further ahead than the clock may go.
func (m *Manager) Observe(s wire.Stamp) {
	if err := m.env.Clock.Observe(s.Time); err != nil {
		m.env.Log.Debug("a replica's stamp is far ahead", "err", err)
	}
}

// Held reports whether some node may hold hints for owner's slot of p, as far as
// this one has been told. It is cheap, and may be called from any goroutine.
func (m *Manager) Held(owner ring.NodeID, service uint32, p ring.Partition) bool {
	svc := m.env.Services[service]
	return svc != nil && m.hints.Held(owner, svc, p)
}

// Counted reports whether holder may keep hints for a slot of p that a quorum has counted,
// as far as this node has been told. It may be called as Held may.
func (m *Manager) Counted(holder ring.NodeID, service uint32, p ring.Partition) bool {
	svc := m.env.Services[service]
	return svc != nil && m.hints.Counted(holder, svc, p)
}

// Suspect schedules a comparison of p, because a replica is known to have missed a write.
func (m *Manager) Suspect(p ring.Partition) { m.repair.Suspect(p) }

// Repair starts comparing every record of the partitions with their other replicas, in
// the background. Repairs reports how far it has come.
func (m *Manager) Repair(id string, partitions []ring.Partition) {
	m.repair.Repair(id, partitions)
}

// heartbeatSize is the most bytes of a consensus request without writes.
const heartbeatSize = 40
