package disturbance

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes"
)

// Bystander is a service that every Program gets. It stands for another team's: rows change, restore and empty it.
const Bystander = "bystander"

// newcomer is the service that Release.HasNewcomer adds.
const newcomer = "newcomer"

// Program is what the nodes run, as far as the rows must know it. The zero value leaves the services to the nodes' Config.
type Program struct {
	// Services returns those of a release, for one process of a node.
	Services func(Release, *testcluster.Process) []vnodes.Service
	// Targets names the services that list [Methods]. The rows of callers and operators act on them, and on Bystander.
	Targets []string
	// Workflow is one whose runs an operator may cancel, kill, retry and free. Its arguments are a Fate.
	Workflow struct{ Service, Name string }
	// SwitchingBucket is a bucket whose mode an operator may change. Without a name, it is one that no workload uses.
	SwitchingBucket string
	// Provider is the system that the program's tasks call.
	Provider Provider

	misrouted atomic.Value // the name of the worker for which Proxy answers some requests itself
	tokenFile string       // see HireWorkers

	mu      sync.Mutex
	release Release                   // of the nodes that start from now on
	holds   map[string]map[string]int // of single nodes, by name
	held    []string                  // see HasHeld
}

// Release says how a release differs from the one that the cluster has begun with.
type Release struct {
	TasksMoved    bool // remote tasks run on the nodes, and the others on workers
	LacksLimits   bool // no task has a Limit
	LacksServices bool // it has only Bystander
	HasNewcomer   bool // it has one more service
	LeadFails     bool // the hook Lead fails, in the services that have one

	holds map[string]int // it behaves like an earlier Ringcore
}

// Option is for the cluster. Each node then starts with the release that was last deployed.
func (p *Program) Option(s *testcluster.Spec) { s.AtStart = p.install }

func (p *Program) install(s *testcluster.Spec, process *testcluster.Process) {
	p.mu.Lock()
	release, own := p.release, p.holds[process.Node]
	p.held = slices.AppendSeq(slices.AppendSeq(p.held, maps.Keys(release.holds)), maps.Keys(own))
	p.mu.Unlock()
	switch {
	case release.LacksServices:
		s.Services = nil
	case p.Services != nil:
		s.Services = p.Services(release, process)
	}
	s.Services = append(slices.Clip(s.Services), typed.Service(Bystander, Methods(Bystander)...))
	if release.HasNewcomer {
		s.Services = append(s.Services, typed.Service(newcomer, Methods(newcomer)...))
	}
	if len(release.holds)+len(own) > 0 {
		s.Hold = make(map[string]int)
		maps.Copy(s.Hold, release.holds)
		maps.Copy(s.Hold, own)
	}
}

// HasHeld reports whether some node has started with a hold of a capability, and so has behaved like an earlier release.
func (p *Program) HasHeld(capability string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.held, capability)
}

func (p *Program) changeRelease(change func(*Release)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.release)
}

func (p *Program) setHolds(node string, holds map[string]int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.holds == nil {
		p.holds = make(map[string]map[string]int)
	}
	p.holds[node] = holds
}

func (p *Program) targets() []string { return append(slices.Clone(p.Targets), Bystander) }
