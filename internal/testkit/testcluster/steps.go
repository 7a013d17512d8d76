package testcluster

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
)

// downTime is how long a node that was killed at a step stays off. A caller's timeout outlasts it.
const downTime = time.Second

// Step is one run of a command or a task.
type Step struct {
	contain.Name
	Nth int // among the runs of its method, from 1

	AtMostOnce, OnWorker bool // of a task
}

// IsTask tells a task from a command.
func (s Step) IsTask() bool { return s.Kind == contain.Task.String() }

// method is what a step is known by in another run, where keys and the order of concurrent calls may differ.
type method struct{ service, kind, name string }

func methodOf(n contain.Name) method { return method{n.Service, n.Kind, n.Method} }

// Blow is what happens at a step.
type Blow int

// The blows. With the last two, every task that may be repeated runs twice as well.
const (
	NoBlow     Blow = iota
	RunTwice        // the task runs again, and its second result counts
	LoseResult      // the task, which runs at most once, ends as if it had been interrupted
	KillWorker      // the task has run on a worker, and that is killed before it reports
	KillBefore      // the command has run, and its node loses power before it is stored or replicated
	KillAfter       // the command is committed, and its node loses power before anybody is told
)

// Saboteur notes the steps of some services in one simulation, and strikes at one. Set the exported fields, give Option
// to the cluster, and call Begin.
type Saboteur struct {
	Services []string
	Blow     Blow
	At       Step

	outage sync.WaitGroup
	ended  chan struct{}

	mu      sync.Mutex
	cluster *Cluster // nil before Begin and after End
	steps   []Step
	runs    map[method]int
	struck  Step // zero until then
}

// Option has a node report to s.
func (s *Saboteur) Option(spec *Spec) {
	spec.WitnessOf = func(node string) contain.Witness { return witness{s, node} }
}

// Begin starts counting steps.
func (s *Saboteur) Begin(c *Cluster) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cluster = c
	s.runs = make(map[method]int)
	s.ended = make(chan struct{})
}

// End returns the steps since Begin, and the one that was struck, which is zero if it has not come.
func (s *Saboteur) End() (all []Step, struck Step) {
	s.mu.Lock()
	s.cluster = nil
	s.mu.Unlock()
	close(s.ended)
	s.outage.Wait()
	return s.steps, s.struck
}

// watches reports whether a call is a step. mu is held.
func (s *Saboteur) watches(name contain.Name) bool {
	return s.cluster != nil && slices.Contains(s.Services, name.Service)
}

// count notes a step, and reports whether it is the one to strike. mu is held.
func (s *Saboteur) count(node string, step Step) bool {
	m := methodOf(step.Name)
	s.runs[m]++
	step.Nth = s.runs[m]
	s.steps = append(s.steps, step)
	s.cluster.Logf("%s has run %v", node, step.Name)
	if m != methodOf(s.At.Name) || step.Nth != s.At.Nth {
		return false
	}
	s.struck = step
	return true
}

// kill gives a node a power failure, and restarts it later. It does not block. mu is held.
func (s *Saboteur) kill(name string) {
	c := s.cluster
	if c == nil {
		return
	}
	n := c.Named(name)
	if n == nil { // the test has stopped it
		return
	}
	c.Machine(n).Pause() // so nothing is sent or stored from this instant
	c.calendar.outages.Add(1)
	s.outage.Go(func() {
		defer c.calendar.outages.Add(-1)
		c.Kill(n)
		select {
		case <-time.After(downTime):
		case <-s.ended:
			return
		}
		if err := c.TryReady(c.TryRestart(n)); err != nil {
			c.t.Errorf("restart %s: %v", name, err)
		}
	})
}

// witness is a Saboteur at one node.
type witness struct {
	*Saboteur
	node string
}

func (w witness) CommandRan(name contain.Name) (decided func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.watches(name) {
		return nil
	}
	strikes := w.count(w.node, Step{Name: name})
	if !strikes {
		return nil
	}
	if w.Blow == KillBefore {
		w.kill(w.node)
		return nil
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.kill(w.node)
	}
}

func (w witness) TaskRan(name contain.Name) (again bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.watches(name) {
		return false
	}
	strikes := w.count(w.node, Step{Name: name})
	return strikes || w.Blow == KillBefore || w.Blow == KillAfter
}

var _ contain.TryWitness = witness{}

func (w witness) TryRan(name contain.Name, atMostOnce bool, worker string) contain.Fate {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.watches(name) {
		return contain.Stands
	}
	strikes := w.count(cmp.Or(worker, w.node), Step{Name: name, AtMostOnce: atMostOnce, OnWorker: worker != ""})
	switch {
	case strikes && w.Blow == KillWorker:
		w.killWorker(worker)
		return contain.WorkerLost
	case strikes, !atMostOnce && (w.Blow == KillBefore || w.Blow == KillAfter):
		return contain.ResultLost
	}
	return contain.Stands
}

// killWorker is kill for a worker.
func (s *Saboteur) killWorker(name string) {
	c := s.cluster
	workers := c.Workers()
	i := slices.IndexFunc(workers, func(w *Worker) bool { return w.Name() == name })
	if i < 0 {
		return
	}
	c.calendar.outages.Add(1)
	s.outage.Go(func() {
		defer c.calendar.outages.Add(-1)
		c.Logf("kill -9 the worker %s", name)
		workers[i].end(workers[i].machine.Crash) // after a power failure, its open poll would cost the next try too
		select {
		case <-time.After(downTime):
			workers[i].Restart()
		case <-s.ended:
		}
	})
}

func (witness) Wrote(int) {}
