package testcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/sim"
)

// anyNode ends the host names that stand for the running nodes, by their number.
const anyNode = ".nodes.invalid"

// WorkerProgram is what a worker's machine runs. Package simworker makes one of package worker, which this package must
// not import, since the tests of packages below it use this one.
type WorkerProgram struct {
	Name   string // w1, w2 and so on if empty
	Kinds  []exchange.Kind
	Logger *slog.Logger // gets the worker's log too; may be nil
	Run    func(ctx context.Context, p WorkerProcess) error
}

// WorkerProcess is what a WorkerProgram has of its machine, from one start to the end.
type WorkerProcess struct {
	Name      string
	Endpoints []string // they lead to whichever nodes run
	Transport *http.Transport
	Routed    http.RoundTripper // Transport, and it knows Endpoints
	Logger    *slog.Logger
}

// Worker is a worker on a simulated machine of its own.
type Worker struct {
	c       *Cluster
	program WorkerProgram
	machine *sim.Machine

	mu      sync.Mutex
	current *workerRun // nil while it is down
}

// workerRun is one process of a Worker.
type workerRun struct {
	stop, kill context.CancelFunc
	mute       func()
	ended      chan struct{}
}

// StartWorker starts a worker, and waits a moment for all nodes to know of it. It is killed at the end of the test.
func (c *Cluster) StartWorker(program WorkerProgram) *Worker {
	c.t.Helper()
	world := c.World()
	c.mu.Lock()
	if program.Name == "" {
		program.Name = fmt.Sprint("w", len(c.workers)+1)
	}
	w := &Worker{c: c, program: program, machine: world.NewMachine(fmt.Sprint("worker", c.sites, "-", len(c.workers)+1))}
	c.workers = append(c.workers, w)
	c.mu.Unlock()
	w.Restart()
	return w
}

// Workers returns those that run.
func (c *Cluster) Workers() []*Worker {
	c.mu.Lock()
	all := slices.Clone(c.workers)
	c.mu.Unlock()
	return slices.DeleteFunc(all, func(w *Worker) bool { return !w.Runs() })
}

// Name returns the name that the worker gives the nodes.
func (w *Worker) Name() string { return w.program.Name }

// Machine returns the worker's machine, for faults of its links.
func (w *Worker) Machine() *sim.Machine { return w.machine }

// Runs reports whether the worker has a process.
func (w *Worker) Runs() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current != nil
}

// swap replaces the worker's process, and returns the one that it had.
func (w *Worker) swap(next *workerRun) (previous *workerRun) {
	w.mu.Lock()
	defer w.mu.Unlock()
	previous, w.current = w.current, next
	return previous
}

// Restart starts the worker again. If it still runs, it is stopped first.
func (w *Worker) Restart() {
	w.Stop()
	w.Start()
	for began := time.Now(); time.Since(began) < 3*time.Second && w.c.t.Context().Err() == nil; {
		time.Sleep(10 * time.Millisecond)
		if !slices.ContainsFunc(w.c.Nodes(), w.isUnknownTo) {
			return
		}
	}
}

func (w *Worker) isUnknownTo(n *node.Node) bool {
	parts := n.Parts()
	return parts != nil && slices.ContainsFunc(w.program.Kinds, func(k exchange.Kind) bool { return !parts.Workers.Serves(k) })
}

// Start starts a worker that is down, and does not wait for it.
func (w *Worker) Start() {
	c := w.c
	c.Logf("start the worker %s", w.Name())
	sockets := w.machine.Start()
	transport := &http.Transport{TLSClientConfig: c.TLS(), MaxIdleConnsPerHost: 64}
	transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		return sockets.Dial(ctx, addr)
	}
	p := WorkerProcess{Name: w.Name(), Transport: transport, Routed: nodeRouter{transport, c}}
	for i := range max(len(c.Nodes()), 3) {
		p.Endpoints = append(p.Endpoints, fmt.Sprint("http://", i, anyNode))
	}
	run := &workerRun{ended: make(chan struct{})}
	p.Logger, run.mute = c.timeline.logger(w.program.Logger)
	process, kill := context.WithCancel(context.Background())
	ctx, stop := context.WithCancel(process)
	run.stop, run.kill = stop, kill
	w.swap(run)
	c.closing.Go(func() {
		defer close(run.ended)
		defer transport.CloseIdleConnections()
		if err := w.program.Run(work.WithProcess(ctx, process), p); err != nil && process.Err() == nil {
			c.t.Errorf("the worker %s has ended: %v", w.Name(), err)
		}
	})
}

// Stop stops the worker as a signal would, and waits for that.
func (w *Worker) Stop() {
	w.mu.Lock()
	run := w.current
	w.mu.Unlock()
	if run == nil {
		return
	}
	w.c.Logf("stop the worker %s", w.Name())
	run.stop()
	<-run.ended
	w.end(w.machine.Crash)
}

// Kill is a power failure of the worker. Goroutines cannot be killed, so the contexts of its functions are cancelled.
func (w *Worker) Kill() {
	w.c.Logf("power off the worker %s", w.Name())
	w.end(w.machine.PowerOff)
}

func (w *Worker) end(endProcess func() (cleanUp func())) {
	if run := w.swap(nil); run != nil {
		run.mute()
		cleanUp := endProcess()
		run.kill()
		cleanUp()
	}
}

// Isolate disconnects the worker from all nodes, until Heal.
func (w *Worker) Isolate() { w.SetLinks(sim.Link{Broken: true}) }

// IsolateFor is Isolate for a time, which it does not wait for. The worker then gets its earlier links back, unless Heal or
// SetLinks has changed them meanwhile.
func (w *Worker) IsolateFor(d time.Duration) {
	c := w.c
	c.mu.Lock()
	sample := c.hosts[slices.Min(slices.Collect(maps.Keys(c.hosts)))].machine
	c.mu.Unlock()
	earlier := c.world.Link(w.machine, sample)
	own := sim.Link{Broken: true, Firewall: true} // no other fault sets both
	w.SetLinks(own)
	end := time.AfterFunc(d, func() {
		if c.world.Link(w.machine, sample) == own {
			w.SetLinks(earlier)
		}
	})
	c.t.Cleanup(func() { end.Stop() })
}

// SetLinks changes the links between the worker and all nodes, also those that are down.
func (w *Worker) SetLinks(l sim.Link) {
	c := w.c
	c.Logf("links of the worker %s: %v", w.Name(), l)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.hosts {
		c.world.SetLink(w.machine, h.machine, l)
		c.world.SetLink(h.machine, w.machine, l)
	}
}

// nodeRouter sends the requests for WorkerProcess.Endpoints to running nodes.
type nodeRouter struct {
	*http.Transport
	c *Cluster
}

func (router nodeRouter) RoundTrip(r *http.Request) (*http.Response, error) {
	number, isAny := strings.CutSuffix(r.URL.Host, anyNode)
	if !isAny {
		return router.Transport.RoundTrip(r)
	}
	nodes := router.c.Nodes()
	if len(nodes) == 0 {
		return nil, &net.OpError{Op: "dial", Err: errors.New("no node runs")}
	}
	i, _ := strconv.Atoi(number) // Start has written it
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, _ = strings.Cut(router.c.endpoint(nodes[i%len(nodes)]), "://")
	r.Host = r.URL.Host
	return router.Transport.RoundTrip(r)
}
