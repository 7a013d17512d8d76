package deferred

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/places"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Part is the part of a host that runs deferred calls.
type Part struct {
	env   *env.Env
	slots *slot.Table

	searched map[service.VnodeID]*slot.Vnode // the vnodes whose files Schedule has had searched; only it uses this
	places   map[uint32]*places.Pool         // the node's concurrency limits for tasks, by service; constant once a runner exists

	mu      sync.Mutex // guards the maps below, and each runner's news
	runners map[*slot.Vnode]*runner
	leads   map[service.VnodeID]*lead // runner.lead of each runner that has ended idle, saved for the vnode's next runner
}

// New returns the part, which observes the vnodes of slots.
func New(slots *slot.Table) *Part {
	d := &Part{env: slots.Env, slots: slots, searched: make(map[service.VnodeID]*slot.Vnode), runners: make(map[*slot.Vnode]*runner)}
	d.places = make(map[uint32]*places.Pool)
	for id := range d.env.Services {
		d.places[id] = new(places.Pool)
	}
	d.leads = make(map[service.VnodeID]*lead)
	slots.Register(d.observe)
	slots.OnHold(d.Wake)
	return d
}

// Schedule starts a search for stored deferred calls in each of this node's replicas that it has not searched yet. It
// is called after each ring is installed, from one goroutine.
func (d *Part) Schedule() {
	r := d.slots.Ring()
	for _, svc := range d.env.Services {
		for p := range ring.Partition(r.Q()) {
			if !svc.Plain || !svc.PlacedOn(r, p, d.env.Node) || !d.env.Journal.HasFile(svc.File(p)) {
				delete(d.searched, svc.Slot(p))
				continue
			}
			// An error can be ignored: a replica that does not open is rebuilt, and searched after that.
			if v, err := d.slots.Open(svc, p, 0); err == nil && d.searched[v.ID] != v {
				d.searched[v.ID] = v
				d.Search(v)
			}
		}
	}
}

// Search has v's file searched for deferred calls.
func (d *Part) Search(v *slot.Vnode) { d.Resume(v, false) }

// runnerOf returns v's runner, which it starts if there is none; nil if none may run. mu is held.
func (d *Part) runnerOf(v *slot.Vnode) *runner {
	if r := d.runners[v]; r != nil {
		return r
	}
	o := slot.StateOf[observer](v)
	if o == nil || d.env.Config.HoldCalls {
		return nil
	}
	r := newRunner(d, o)
	r.lead = d.leads[v.ID]
	delete(d.leads, v.ID)
	started := d.env.Tasks.Go(r.run)
	if !started {
		return nil
	}
	d.runners[v] = r
	o.runner.Store(r)
	return r
}

// SharePlaces makes d use the concurrency limits of the Part that it replaces in a resize of the ring, so that tries
// which still run count towards AtOnce. Call it before d starts.
func (d *Part) SharePlaces(former *Part) { d.places = former.places }

// Status counts the deferred calls of a service. Each partition is counted by one node only, its first replica that is
// up and runs the service. So the statuses of all nodes add up to that of the cluster.
type Status struct {
	Service  string        `json:"service"`
	Timers   int64         `json:"timers"` // includes failed calls that wait for their next try
	Messages int64         `json:"messages"`
	Tasks    int64         `json:"tasks"`
	Parked   int64         `json:"parked"`
	Bytes    int64         `json:"bytes"`
	Overdue  time.Duration `json:"overdue_ns"` // for how long the most overdue timer has been due; 0 while they are paused
	Backlog  time.Duration `json:"backlog_ns"` // for how long the oldest message has waited
}

// Status returns this node's share of the counts of svc.
func (d *Part) Status(svc *service.Service) Status {
	s := Status{Service: svc.Name}
	r := d.slots.Ring()
	now := d.env.Now()
	age := func(t uint64) time.Duration {
		if t == 0 {
			return 0
		}
		return now.Sub(time.UnixMicro(int64(t)))
	}
	for p := range ring.Partition(r.Q()) {
		v := d.slots.Get(svc, p)
		if v == nil || !d.reports(v) {
			continue
		}
		c := slot.StateOf[observer](v).counts.get(v)
		s.Timers += c.Timers
		s.Messages += c.Messages
		s.Tasks += c.Tasks
		s.Parked += c.Parked
		s.Bytes += c.Bytes
		d.mu.Lock()
		if r := d.runners[v]; r != nil {
			s.Overdue = max(s.Overdue, age(r.firstTimer))
			for _, first := range r.sender.undelivered() {
				s.Backlog = max(s.Backlog, age(first))
			}
		}
		d.mu.Unlock()
	}
	if d.env.Config.Paused(svc.ID) || r.Policy.RoleOf(svc.Name) != ring.Primary { // timers are stopped on purpose
		s.Overdue = 0
	}
	return s
}

// reports says whether v is the first replica of its partition that is up and runs the service.
func (d *Part) reports(v *slot.Vnode) bool {
	up := func(node ring.NodeID) bool {
		return node == d.env.Node || d.env.Config.Up(node) && !d.env.Config.Registry.Lacks(node, v.ID.Service)
	}
	r := d.slots.Ring()
	return v.Service.PlacedOn(r, v.ID.Partition, d.env.Node) && r.FirstUp(v.ID.Partition, up) == d.env.Node
}
