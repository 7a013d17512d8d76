package host

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Dispatch hands r to its vnode without blocking; see wire.Request.Reply. Reads and prompt
// requests run on the calling goroutine when they can.
func (m *Manager) Dispatch(r *wire.Request) {
	svc := m.services[r.Service]
	if svc == nil {
		m.fail(r, wire.BadRequest, "unknown service")
		return
	}
	switch {
	case int(r.Partition) >= len(svc.vnodes):
		m.fail(r, wire.BadRequest, "no such partition")
		return
	case r.Op == wire.OpHintStores:
		m.reply(r, m.fallbacks.listStores(svc), nil)
		return
	case m.frozen.Load() && r.Op != wire.OpRead:
		m.fail(r, wire.Unavailable, "this node is joining another cluster")
		return
	}
	m.waiter.checkRequest(svc, r)
	if r.Op != wire.OpBarrier && (r.Op != wire.OpConsensus || len(r.Effect) > heartbeatSize) {
		m.pacer.note()
	}
	v, err := m.vnodeFor(svc, r)
	switch {
	case err == nil:
	case errors.Is(err, errNoLease):
		m.leaseAndRetry(svc, r)
		return
	case asError(err).Code == wire.Behind:
		m.fetchAndRetry(r)
		return
	default:
		m.failErr(r, err)
		return
	}
	v.meter.admit(r)
	if r.Op == wire.OpRead && v.readable(r) {
		if code, reply, ok := v.query(r); ok {
			r.Reply(code, m.epoch(), reply)
			return
		}
	}
	if !v.runNow(r) {
		v.enqueue(r)
	}
}

// ReadNow answers r, an OpRead, if its vnode is open and need not be waited for, as Dispatch
// would; else it reports false, and nothing has happened.
func (m *Manager) ReadNow(r wire.Request) (code wire.Code, reply []byte, ok bool) {
	svc := m.services[r.Service]
	if svc == nil || int(r.Partition) >= len(svc.vnodes) || r.Flags&wire.FlagHeld != 0 {
		return 0, nil, false
	}
	m.waiter.checkRequest(svc, &r)
	v := svc.vnodes[r.Partition].Load()
	if v == nil || !v.readable(&r) {
		return 0, nil, false
	}
	m.pacer.note()
	if v.meter.due() {
		defer func(began time.Time) { v.meter.timed(time.Since(began)) }(time.Now())
	}
	return v.query(&r)
}

func (m *Manager) vnodeFor(svc *service, r *wire.Request) (*vnode, error) {
	p := ring.Partition(r.Partition)
	if r.Flags&wire.FlagFallback != 0 {
		r.Gen = 0 // hints belong to the slot, whatever the ring
		return m.fallbacks.forRequest(svc, r)
	}
	if v := svc.vnodes[p].Load(); v != nil {
		return v, nil
	}
	v, werr := m.slots.open(svc, p, r.Gen)
	if werr != nil {
		return nil, werr // not an interface around nil
	}
	return v, nil
}

// leaseAndRetry acquires the hint lease for r's slot, then dispatches r again.
func (m *Manager) leaseAndRetry(svc *service, r *wire.Request) {
	id := vnodeID{service: svc.id, partition: ring.Partition(r.Partition), fallback: ring.NodeID(r.For)}
	m.fallbacks.requestLease(id, leaseRequest{sole: r.Op != wire.OpEffect, counts: r.Flags&wire.FlagCounts != 0, done: func(err error) {
		switch {
		case err != nil:
			m.failErr(r, err)
		case !r.Deadline.IsZero() && !time.Now().Before(r.Deadline): // rivals may keep taking the lease
			m.fail(r, wire.Deadline, "the deadline passed before this node could stand in")
		default:
			m.Dispatch(r)
		}
	}})
}

// ServeStream answers a stream that another node has opened with the request first. It returns
// when the stream has ended.
func (m *Manager) ServeStream(ctx context.Context, st Stream, first wire.Frame) {
	if !m.tasks.enter() {
		return
	}
	defer m.tasks.leave()
	stop := context.AfterFunc(m.ctx, func() { _ = st.Close() })
	defer stop()
	answer := answerer{env: m.env, st: st}
	if int(first.Partition) >= m.rings.Ring().Q() {
		answer.fail(&first, wire.Errorf(wire.BadRequest, "no such partition"))
		return
	}
	switch first.Op {
	case wire.OpHandoff:
		m.target.receive(ctx, &answer, &first)
	case wire.OpPull:
		if err := m.backfill.servePull(ctx, st, &first); err != nil {
			answer.fail(&first, err)
		}
	case wire.OpBarrier:
		if err := m.groups.serveBarrier(ctx, &answer, &first); err != nil {
			answer.fail(&first, err)
		}
	case wire.OpConfirm:
		answer.give(&first, nil, m.confirmer.answer(ctx, &first))
	case wire.OpHintsFor:
		m.witness.serveHintsFor(&answer, &first)
	case wire.OpHolds:
		m.witness.serveHolds(ctx, &answer, &first)
	case wire.OpCompare:
		m.comparer.serve(ctx, &answer, &first)
	case wire.OpKeeps:
		m.gc.serveKeeps(&answer, &first)
	default:
		answer.fail(&first, wire.Errorf(wire.BadRequest, "operation %d on a stream", first.Op))
	}
}

// fetchAndRetry fetches the ring that r was planned with, then dispatches r again.
func (m *Manager) fetchAndRetry(r *wire.Request) {
	started := m.tasks.spawn(func() {
		ctx, cancel := context.WithTimeout(m.ctx, 500*time.Millisecond)
		defer cancel()
		err := m.installer.fetch(ctx, ring.Epoch(r.Epoch))
		if have := m.slots.ring().Gen(ring.Partition(r.Partition)); err != nil || uint64(have) < r.Gen {
			m.fail(r, wire.Behind, "the request was planned with a ring that this node cannot fetch")
			return
		}
		m.Dispatch(r)
	})
	if !started {
		m.fail(r, wire.ShuttingDown, "the node is stopping")
	}
}

// Observe moves the node's clock past a stamp that a replica has shown, unless that is
// further ahead than the clock may go.
func (m *Manager) Observe(s wire.Stamp) {
	if err := m.clock.Observe(s.Time); err != nil {
		m.log.Debug("a replica's stamp is far ahead", "err", err)
	}
}

// Held reports whether some node may hold hints for owner's slot of p, as far as
// this one has been told. It is cheap, and may be called from any goroutine.
func (m *Manager) Held(owner ring.NodeID, service uint32, p ring.Partition) bool {
	if m.holders.known.Load() == 0 {
		return false
	}
	svc := m.services[service]
	return svc != nil && m.holders.names(owner, svc.Name, p)
}

// Counted reports whether holder may keep hints for a slot of p that a quorum has counted,
// as far as this node has been told. It may be called as Held may.
func (m *Manager) Counted(holder ring.NodeID, service uint32, p ring.Partition) bool {
	svc := m.services[service]
	return m.holders.known.Load() != 0 && svc != nil && m.holders.counted(holder, svc.Name, p)
}

// Suspect schedules a comparison of p, because a replica is known to have missed a write.
func (m *Manager) Suspect(p ring.Partition) { m.antiEntropy.suspect(p) }

// Repair starts comparing every record of the partitions with their other replicas, in
// the background. Repairs reports how far it has come.
func (m *Manager) Repair(id string, partitions []ring.Partition) {
	m.antiEntropy.repair(id, partitions)
}
