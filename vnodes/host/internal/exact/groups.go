package exact

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Capability is the feature flag that a cluster switches on with its first exact (strongly consistent) bucket.
const Capability = "exact"

// Groups is what the consensus groups of a node share. A group is the replicated log of one slot: this node's replica
// of a partition.
type Groups struct {
	*env.Env
	// The host sets these before Start.
	Merge          MergeFunc
	AfterResigning ResignFunc

	slots    *slot.Table
	store    *logStore
	restores chan struct{}       // a semaphore for the snapshots that are being fetched
	streams  *semaphore.Weighted // limits the streams that those snapshots use; see streamSnapshot
	merges   *semaphore.Weighted // limits the calls of Merge
	pools    streamPools

	born        time.Time
	wallLead    atomic.Int64 // how far the wall clock is ahead of the monotonic one, as of its last jump
	resumed     atomic.Int64 // the uptime at the wall clock's last jump, when the machine may have been suspended
	stopping    atomic.Bool
	keptBytes   atomic.Int64 // the size of the log entries that all groups keep in memory
	missedBytes atomic.Int64 // the size of the keys that leaders remember for lagging followers; see missed
	counts      groupCounts
	proposals   proposals
	seekers     seekers
	stride      atomic.Int64 // a busy group that is not urgent gets one tick in this many; see period

	rejoining sync.Map // the slots that have not caught up since the start

	mu           sync.Mutex          // guards the fields below; in the lock order it comes after a group's mutex
	ticked       map[*group]struct{} // the groups that are not asleep, and so get slow ticks
	busy         []*group            // the groups that have work to do, and so get fast ticks
	crowdedUntil time.Duration       // see groupsPerTick
	woken        chan struct{}
}

// groupCounts counts the events of all groups since the host was opened.
type groupCounts struct {
	elections, handOvers, snapshots, scans, repeated, leaseMisses, ticks atomic.Int64
}

// Open reads the stored logs. It starts no group: each starts when its slot first needs it.
func Open(slots *slot.Table) (*Groups, error) {
	store, err := openLogStore(slots.Env)
	if err != nil {
		return nil, err
	}
	gs := newGroups(slots.Env)
	gs.slots = slots
	gs.store = store
	return gs, nil
}

func newGroups(e *env.Env) *Groups {
	return &Groups{
		Env: e, born: time.Now(), restores: make(chan struct{}, maxFetches), woken: make(chan struct{}, 1),
		ticked: make(map[*group]struct{}), streams: semaphore.NewWeighted(maxStreams), merges: semaphore.NewWeighted(maxMerges),
	}
}

// Start starts the two goroutines that tick the groups.
func (gs *Groups) Start() {
	gs.beginRejoin()
	gs.Tasks.Go(gs.runBusy)
	gs.Tasks.Go(gs.runIdle)
}

// Close closes the log store, after all vnodes have stopped.
func (gs *Groups) Close() error { return gs.store.close() }

// UsesLog reports whether some records of svc may be written through the log.
func UsesLog(e *env.Env, svc *service.Service) bool {
	switch {
	case svc.Info.Exact == nil || svc.Replicas(e.Rings.Ring()) == 1:
		return false
	case svc.Merger == nil || e.Config.Capability != nil && e.Config.Capability(Capability) > 0:
		return true
	}
	return svc.Info.Exact("")
}

// uptime is the monotonic clock by which all replicas of this node measure their timeouts and leases.
func (gs *Groups) uptime() time.Duration { return time.Since(gs.born) }

// leaseClock converts t, a result of time.Now, to the uptime against which a lease is checked. The monotonic clock
// stands still while the machine is suspended, which would stretch a lease. So a jump of the wall clock against it ends
// all leases.
func (gs *Groups) leaseClock(t time.Time) time.Duration {
	now := t.Sub(gs.born)
	lead := t.UnixNano() - gs.born.UnixNano() - int64(now)
	if time.Duration(lead-gs.wallLead.Load()).Abs() > 10*time.Millisecond {
		gs.resumed.Store(int64(gs.uptime()))
		gs.wallLead.Store(lead)
	}
	return now
}

// leased reports whether a leader that a majority has acknowledged at the time confirmed was certainly still the only
// leader at the time at.
func (gs *Groups) leased(confirmed, at time.Duration) bool {
	return confirmed >= at || !gs.Config.NoLeases && at < confirmed+consensus.SafeLease && int64(confirmed) >= gs.resumed.Load()
}

// all lists the groups that have begun.
func (gs *Groups) all() (all []*group) {
	for _, v := range gs.slots.All() {
		if g := groupOf(v); g != nil {
			all = append(all, g)
		}
	}
	return all
}

// groupOf returns the group of v; nil if v is nil, or its group has not begun.
func groupOf(v *slot.Vnode) (g *group) {
	if v != nil {
		g, _ = v.Log().(*group)
	}
	return g
}

// Unfinished implements slot.Logs.
func (gs *Groups) Unfinished(svc *service.Service, p ring.Partition) bool {
	return gs.store.unfinished(svc, p)
}

// Reset implements slot.Logs.
func (gs *Groups) Reset(svc *service.Service, p ring.Partition, lost bool) error {
	if lost {
		return gs.store.replace(svc, p, lostState(), time.Time{})
	}
	return gs.store.replace(svc, p, new(journal.LogState), time.Time{})
}

// Forget empties the logs of a service that is removed.
func (gs *Groups) Forget(svc *service.Service) error {
	for p := range ring.Partition(gs.Rings.Ring().Q()) {
		if gs.store.has(svc.Slot(p)) {
			if err := gs.Reset(svc, p, false); err != nil {
				return err
			}
		}
	}
	return nil
}

func (gs *Groups) openUnfinished(r *ring.Ring) {
	for _, svc := range gs.Services {
		for p := range r.Assignments {
			if p := ring.Partition(p); svc.PlacedOn(r, p, gs.Node) && gs.store.unfinished(svc, p) {
				gs.beginSoon(svc, p)
			}
		}
	}
}

// beginSoon asks a slot's worker to start its group. If the slot cannot be opened it does nothing, since the slot will
// be rebuilt.
func (gs *Groups) beginSoon(svc *service.Service, p ring.Partition) {
	if v, err := gs.slots.Open(svc, p, 0); err == nil {
		v.Post(func(v slot.Turn) { v.JoinLog() })
	}
}
