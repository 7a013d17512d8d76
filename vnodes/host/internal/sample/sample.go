package sample

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const (
	// startDelay lets the replicas catch up first, and leaves the CPU to the calls that have waited for the node.
	startDelay = 10 * time.Second
	// watchEvery is how often misfits are looked at again, and so are partitions that could not be read.
	watchEvery = 15 * time.Second

	restPerWork = 3

	warningKind = "run_misfit"
)

// Start begins the sample of each service that has workflows.
func Start(slots *slot.Table) {
	lock := make(chan struct{}, 1)
	for _, svc := range slots.Services {
		if svc.RunParser() == nil {
			continue
		}
		declared, _ := schema.Of(svc.Service)
		s := &sampler{slots: slots, service: svc, check: declared.Checks[roster.RunMap], lock: lock, misfits: make(map[string]misfit)}
		slots.Tasks.Go(s.run)
	}
}

// sampler samples one service. Only its goroutine uses it.
type sampler struct {
	slots   *slot.Table
	service *service.Service
	check   func(*vnodes.Tx) error
	lock    chan struct{} // full while one of the node's samplers works or rests

	pending []ring.Partition  // those that the present pass has yet to read
	share   budget            // of each
	misfits map[string]misfit // one for each workflow that has some
	warned  time.Time         // when their warnings were last renewed
	halted  bool              // the service's code is not safe to call
}

// misfit is a run that would be held. That stays true as long as its header has the same stamp.
type misfit struct {
	run
	stamp vnodes.Stamp
	why   string
}

func (s *sampler) run() {
	if !system.Sleep(s.slots.Ctx, startDelay) {
		return
	}
	s.beginPass()
	for {
		s.continuePass()
		finished := len(s.pending) == 0 && len(s.misfits) == 0
		if finished || !system.Sleep(s.slots.Ctx, watchEvery) {
			return
		}
		s.watchMisfits()
	}
}

// beginPass makes all of this node's partitions pending.
func (s *sampler) beginPass() {
	s.pending = nil
	for p := range ring.Partition(s.service.Partitions) {
		if s.stores(p) {
			s.pending = append(s.pending, p)
		}
	}
	s.share = passBudget.split(len(s.pending))
}

// stores reports whether this node is a replica of p, and may have records of it.
func (s *sampler) stores(p ring.Partition) bool {
	used := s.slots.Get(s.service, p) != nil || s.slots.Journal.HasFile(s.service.File(p))
	return used && s.service.PlacedOn(s.slots.Ring(), p, s.slots.Node)
}

// continuePass samples the pending partitions that can be read now. The others stay pending.
func (s *sampler) continuePass() {
	for _, p := range slices.Clone(s.pending) {
		if time.Since(s.warned) >= watchEvery { // a pass may outlast a warning
			s.warn()
		}
		v := s.readable(p)
		switch {
		case s.halted, !s.stores(p):
		case v == nil, s.slots.Config.Paused(s.service.ID): // an operator may have paused it because its code does harm
			continue
		default:
			s.exclusively(func() { s.samplePartition(v) })
		}
		s.pending = slices.DeleteFunc(s.pending, func(other ring.Partition) bool { return other == p })
	}
}

// readable returns the vnode of p; nil unless its records are whole, as they are not while it is filled or restored.
func (s *sampler) readable(p ring.Partition) *slot.Vnode {
	v := s.slots.Get(s.service, p)
	if v == nil || !v.May(admission.Cover) {
		return nil
	}
	return v
}

// exclusively calls work while no other sampler of the node works, and then rests. It does nothing once the host stops.
func (s *sampler) exclusively(work func()) {
	select {
	case s.lock <- struct{}{}:
	case <-s.slots.Ctx.Done():
		return
	}
	began := time.Now()
	work()
	system.Sleep(s.slots.Ctx, restPerWork*min(time.Since(began), s.share.time))
	<-s.lock
}

// samplePartition replays runs of v until its share is used up. It always gets to the first.
func (s *sampler) samplePartition(v *slot.Vnode) {
	runs, err := pick(v, s.share)
	if err != nil { // the store has reported any damage
		s.slots.Log.Debug("runs not sampled", "service", s.service.Name, "partition", v.ID.Partition, "err", err)
	}
	began := time.Now()
	copied := 0
	for _, r := range runs {
		if _, known := s.misfits[r.workflow]; !known {
			copied += s.examine(v, r)
		}
		if copied >= s.share.copiedBytes || time.Since(began) >= s.share.time {
			return
		}
	}
}

// watchMisfits forgets the misfits whose runs have ended, are held by now, or have left the node. Others of their workflows
// may remain, so it then begins another pass.
func (s *sampler) watchMisfits() {
	for _, m := range slices.Collect(maps.Values(s.misfits)) {
		v := s.readable(m.partition)
		if v != nil && m.isCurrent(v) {
			continue
		}
		if s.slots.Config.Paused(s.service.ID) {
			continue
		}
		delete(s.misfits, m.workflow)
		if v != nil {
			s.exclusively(func() { s.examine(v, m.run) })
		}
		if _, stays := s.misfits[m.workflow]; !stays {
			s.beginPass()
		}
	}
	s.warn()
}

// warn renews the warnings of all misfits.
func (s *sampler) warn() {
	s.warned = time.Now()
	for _, m := range s.misfits {
		s.warnOf(m)
	}
}

func (s *sampler) warnOf(m misfit) {
	text := fmt.Sprintf("%.600s. Run ringcore service check %s to find all such runs. Deploy a release that fits them: "+
		"with a workflow.Change for changed steps, Formerly for a renamed method, or Earlier if runs have already started on the changed steps",
		m.why, s.service.Name)
	s.service.Warn([]byte(m.key), vnodes.Warning{Kind: warningKind, Subject: m.workflow, Text: text, Lasts: 3 * watchEvery})
}
