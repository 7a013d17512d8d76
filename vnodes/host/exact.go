package host

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// ExactCapability is in use once a cluster has had an exact bucket.
const ExactCapability = "exact"

// Sender sends requests to other nodes, as dataplane.Sender does.
type Sender interface {
	Send(node ring.NodeID, h wire.Header, body []byte, deadline time.Time, done func(wire.Frame, error))
}

const (
	busyTick = 20 * time.Millisecond  // for groups with work to do: entries are applied in batches
	idleTick = 200 * time.Millisecond // for all others
)

// groups is what the consensus groups of a node share. A group is the replicated log of one slot.
type groups struct {
	*env
	slots     *slotTable
	installer ringSync
	dispatch  func(*wire.Request)
	store     *logStore
	restores  chan struct{} // a token for each snapshot being fetched

	born        time.Time
	wallLead    atomic.Int64 // of the wall clock over the monotonic one, at the last reading
	resumed     atomic.Int64 // when that last jumped: the machine may have been suspended
	stopping    atomic.Bool
	keptBytes   atomic.Int64 // of the entries in memory
	missedBytes atomic.Int64 // of the keys that followers have missed
	counts      groupCounts
	proposals   proposals

	rejoining sync.Map // the vnodeIDs that have not caught up since the start

	mu    sync.Mutex
	busy  []*group
	woken chan struct{}
}

// groupCounts count since the manager was opened.
type groupCounts struct {
	elections, handOvers, snapshots, scans, repeated, leaseMisses atomic.Int64
}

func newGroups(e *env, store *logStore) *groups {
	return &groups{env: e, store: store, born: time.Now(), restores: make(chan struct{}, 4), woken: make(chan struct{}, 1)}
}

// usesLog reports whether some records of svc may be written through the log.
func (e *env) usesLog(svc *service) bool {
	switch {
	case svc.info.Exact == nil || svc.replicas(e.rings.Ring()) == 1:
		return false
	case svc.merger == nil || e.cfg.Capability != nil && e.cfg.Capability(ExactCapability) > 0:
		return true
	}
	return svc.info.Exact("")
}

// clock is the time that replicas go by.
func (gs *groups) clock() time.Duration { return time.Since(gs.born) }

// leaseClock converts t, a result of time.Now, for relying on a lease. The monotonic clock stands still
// while the machine is suspended, so a jump of the wall clock ends all leases.
func (gs *groups) leaseClock(t time.Time) time.Duration {
	now := t.Sub(gs.born)
	lead := t.UnixNano() - gs.born.UnixNano() - int64(now)
	if time.Duration(lead-gs.wallLead.Load()).Abs() > 10*time.Millisecond {
		gs.resumed.Store(int64(gs.clock()))
		gs.wallLead.Store(lead)
	}
	return now
}

// leased reports whether a leader that was confirmed at one time was still the only one at another.
func (gs *groups) leased(confirmed, at time.Duration) bool {
	return confirmed >= at || !gs.cfg.NoLeases && at < confirmed+consensus.SafeLease && int64(confirmed) >= gs.resumed.Load()
}

// all lists the groups that have begun.
func (gs *groups) all() (all []*group) {
	for _, svc := range gs.services {
		for p := range svc.vnodes {
			if v := svc.vnodes[p].Load(); v != nil && v.group.Load() != nil {
				all = append(all, v.group.Load())
			}
		}
	}
	return all
}

// tickSoon puts g into the next busy tick.
func (gs *groups) tickSoon(g *group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.busy = append(gs.busy, g); len(gs.busy) == 1 {
		wake(gs.woken)
	}
}

// runBusy ticks the groups that ask for it, until Close.
func (gs *groups) runBusy() {
	for {
		select {
		case <-gs.woken:
		case <-gs.ctx.Done():
		}
		if !pause(gs.ctx, untilTick(busyTick)) {
			return
		}
		gs.mu.Lock()
		busy := gs.busy
		gs.busy = nil
		gs.mu.Unlock()
		for _, g := range busy {
			g.busy.Store(false)
		}
		gs.tick(busy)
	}
}

// runIdle ticks the other groups, and opens the slots whose logs need attention, until Close.
func (gs *groups) runIdle() {
	var seen *ring.Ring
	for pause(gs.ctx, untilTick(idleTick)) {
		if r := gs.slots.ring(); r != seen {
			seen = r
			gs.openUnfinished(r)
		}
		gs.tickRejoin(seen)
		gs.tick(slices.DeleteFunc(gs.all(), func(g *group) bool { return g.busy.Load() }))
	}
}

func (gs *groups) openUnfinished(r *ring.Ring) {
	for _, svc := range gs.services {
		for p := range r.Assignments {
			if p := ring.Partition(p); svc.placedOn(r, p, gs.node) && gs.store.unfinished(svc, p) {
				if v, err := gs.slots.open(svc, p, 0); err == nil { // else a rebuild opens it
					v.post(func(v *vnode) { v.joinGroup() })
				}
			}
		}
	}
}

// tick ticks the groups in one batch, so that they share writes to the network and the disk.
func (gs *groups) tick(batch []*group) {
	if cork := gs.cfg.Cork; cork != nil && len(batch) > 1 {
		cork.Hold()
		defer cork.Release()
	}
	for _, g := range batch {
		g.tick()
	}
}

// handOver waits until other replicas lead the groups, which have become unfit. It gives up on
// those without a successor, and after successorWait.
func (gs *groups) handOver(ctx context.Context, leaving []*group) {
	ctx, cancel := context.WithTimeout(ctx, successorWait)
	defer cancel()
	since := gs.clock()
	leaving = slices.DeleteFunc(leaving, func(g *group) bool { return !g.seekSuccessor(since) })
	for len(leaving) > 0 && pause(ctx, 2*time.Millisecond) {
		gs.tick(leaving)
		leaving = slices.DeleteFunc(leaving, func(g *group) bool { return g.handedOver(since) })
	}
}

// HandOver passes the leadership of all partitions to other replicas, before the node stops.
func (m *Manager) HandOver() {
	m.groups.stopping.Store(true)
	m.groups.handOver(m.ctx, m.groups.all())
}
