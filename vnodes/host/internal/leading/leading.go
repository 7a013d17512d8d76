package leading

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Most changes wake the part. It polls for the rest, such as the end of a pause between two calls.
const (
	restPoll   = time.Second
	activePoll = 100 * time.Millisecond // while some partition lacks its call, its leader or a voter
	awaitPoll  = 5 * time.Millisecond   // of those who wait for calls to return
)

// Logs is what the part needs of the slots' replicated logs.
type Logs interface {
	// Leader returns the node that leads v's partition, as far as v knows; "" if it knows none.
	Leader(v *slot.Vnode) ring.NodeID
	// KeepLease sends heartbeats if v leads while a voter is out of reach, and reports whether that is so.
	KeepLease(v *slot.Vnode) bool
}

// Part is the part of a host that calls WhileLeading.
type Part struct {
	env      *env.Env
	slots    *slot.Table
	logs     Logs
	services []*service.Service // those that have the method
	keys     func() []string    // one of each partition
	woken    chan struct{}

	holds  atomic.Int32 // see Hold
	closed atomic.Bool  // see Interrupt

	requests requests
	losses   lossCounts

	searches map[service.VnodeID]*search // only run uses it
}

// New returns the part, which observes the vnodes of slots. It does nothing before Start.
func New(slots *slot.Table, logs Logs) *Part {
	l := &Part{env: slots.Env, slots: slots, logs: logs, woken: make(chan struct{}, 1), searches: make(map[service.VnodeID]*search)}
	l.keys = sync.OnceValue(func() []string { return keyOfEachPartition(l.env.Rings.Ring()) })
	for _, svc := range l.env.Services {
		if svc.WorksWhileLeading && !l.env.Config.HoldCalls {
			l.services = append(l.services, svc)
		}
	}
	if len(l.services) > 0 {
		slots.Register(l.observe)
	}
	return l
}

// keyOfEachPartition finds keys by trial, which takes about ten tries for each partition.
func keyOfEachPartition(r *ring.Ring) []string {
	keys := make([]string, r.Q())
	for n, missing := 0, len(keys); missing > 0; n++ {
		key := bridge.TrialKey(n)
		if p := r.Locate("", []byte(key)); keys[p] == "" {
			keys[p] = key
			missing--
		}
	}
	return keys
}

func (l *Part) observe(v *slot.Vnode) slot.Observer {
	if !v.Service.WorksWhileLeading || v.ID.Fallback != "" {
		return slot.Observer{}
	}
	d := &duty{part: l, v: v}
	return slot.Observer{State: d, Duty: d, GateChanged: func(*slot.Gate) { l.Wake() }}
}

// Start starts the part's goroutine, if any service needs it.
func (l *Part) Start() {
	if len(l.services) > 0 {
		l.env.Tasks.Go(l.run)
		l.env.Tasks.Go(l.withdrawStop)
	}
}

// Wake has the part notice a change of a service's pause, or of the node's hold on tasks.
func (l *Part) Wake() { system.Wake(l.woken) }

func (l *Part) run() {
	timer := time.NewTimer(restPoll)
	defer timer.Stop()
	for l.env.Ctx.Err() == nil {
		ringChanged := l.env.Rings.Changed()
		var upChanged <-chan struct{}
		if l.env.Config.UpChanged != nil {
			upChanged = l.env.Config.UpChanged()
		}
		poll := restPoll
		if atRest := l.reviewAll(); !atRest {
			poll = activePoll
		}
		timer.Reset(system.UntilTick(poll))
		select {
		case <-timer.C:
		case <-l.woken:
		case <-ringChanged:
		case <-upChanged:
			l.hurrySearches()
		case <-l.env.Ctx.Done():
		}
	}
}

// reviewAll reviews each of this node's slots, and reports whether all are at rest.
func (l *Part) reviewAll() (atRest bool) {
	r := l.slots.Ring()
	serves := r.Epoch != 0 && l.env.Config.Serves()
	atRest = serves
	for _, svc := range l.services {
		paused := l.env.Config.Paused(svc.ID)
		allowed := serves && l.env.Rings.Ring().Policy.RoleOf(svc.Name) == ring.Primary
		for p := range ring.Partition(r.Q()) {
			switch {
			case !allowed:
				dutyOf(l.slots.Get(svc, p)).interrupt(slot.Loss{Cause: slot.NotServed})
			case paused:
				atRest = dutyOf(l.slots.Get(svc, p)).pause() && atRest
			case svc.PlacedOn(r, p, l.env.Node):
				atRest = l.review(svc, p) && atRest
			}
		}
	}
	return atRest
}

// review begins or ends the call of one slot, or looks for the partition's leader. It reports whether the slot is at rest.
func (l *Part) review(svc *service.Service, p ring.Partition) (atRest bool) {
	v, err := l.slots.Open(svc, p, 0)
	if svc.Replicas(l.slots.Ring()) == 1 {
		return err == nil && v.Gate().Decide(admission.Lead).Runs() && dutyOf(v).review()
	}
	var leader ring.NodeID
	if err == nil {
		leader = l.logs.Leader(v)
	}
	if leader == l.env.Node {
		delete(l.searches, svc.Slot(p))
		lacksVoter := l.logs.KeepLease(v)
		return dutyOf(v).review() && !lacksVoter
	}
	if leader != "" && l.env.Config.Up(leader) && !l.env.Config.Registry.Lacks(leader, svc.ID) {
		delete(l.searches, svc.Slot(p))
		return true
	}
	l.search(svc, p)
	return false
}

// Hold has the calls of all partitions resign, and lets none begin until release.
func (l *Part) Hold() (release func()) {
	l.holds.Add(1)
	for _, d := range l.duties() {
		d.Resign(0)
	}
	return sync.OnceFunc(func() {
		l.holds.Add(-1)
		l.Wake()
	})
}

// Resigned reports whether no change of leader would have to wait for a call.
func (l *Part) Resigned() bool {
	for _, d := range l.duties() {
		if !d.resigned() {
			return false
		}
	}
	return true
}

// Interrupt ends the contexts of all calls for good, and gives them a moment to return.
func (l *Part) Interrupt() {
	l.closed.Store(true)
	for _, d := range l.duties() {
		d.interrupt(slot.Loss{Cause: slot.NodeClosed})
	}
	ctx, cancel := context.WithTimeout(l.env.Ctx, returnTime)
	defer cancel()
	for !l.Resigned() && ctx.Err() == nil {
		system.Sleep(ctx, awaitPoll)
	}
}

func (l *Part) duties() (all []*duty) {
	for _, svc := range l.services {
		for p := range ring.Partition(svc.Partitions) {
			if d := dutyOf(l.slots.Get(svc, p)); d != nil {
				all = append(all, d)
			}
		}
	}
	return all
}
