package testcluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// host is what stays of a node while it is down. Its fields are guarded by Cluster.mu.
type host struct {
	spec    Spec
	machine *sim.Machine // nil in real time
	node    *node.Node   // nil after Stop and Kill
	process *Process     // of node
}

// Process is one run of a node, from its start to its end.
type Process struct {
	Node string // its name

	services []string
	mute     func() // ends its log
	killed   atomic.Bool
}

// Killed reports whether Kill, Crash or Wipe has ended the process. Its goroutines go on for a moment, which those of a real
// one would not.
func (p *Process) Killed() bool { return p.killed.Load() }

func (p *Process) kill() {
	p.killed.Store(true)
	p.mute()
}

// Named is the option that chooses a node's name, instead of n1, n2 and so on.
func Named(name string) Option { return func(s *Spec) { s.Name = name } }

// Alone is the option for a node that is given no seeds. A new one creates a cluster of its own.
func Alone(s *Spec) { s.Join = []string{} }

// Join adds a node and returns once it is a member. Its data arrives in the background; see Settle.
// Unless the options say otherwise, its seeds are the running nodes.
func (c *Cluster) Join(opts ...Option) *node.Node {
	c.t.Helper()
	return c.ready(c.TryOpen(opts...))
}

// TryOpen is Join without the wait.
func (c *Cluster) TryOpen(opts ...Option) (*node.Node, error) {
	return c.list(c.openNew(opts))
}

// StageJoin starts a node, and stages its join of seed's cluster.
func (c *Cluster) StageJoin(seed *node.Node, opts ...Option) *node.Node {
	c.t.Helper()
	ctx, cancel := c.patient()
	defer cancel()
	n := c.OpenApart(opts...)
	c.Must(n.StageJoin(ctx, seed.Info().Addr, false))
	c.Admit(n)
	return n
}

// OpenApart starts a node that is a cluster of its own, and is about to join this one. Nodes leaves it out until Admit, so
// that no caller finds it.
func (c *Cluster) OpenApart(opts ...Option) *node.Node {
	c.t.Helper()
	n, err := c.openNew(append(slices.Clip(opts), Alone))
	c.Must(err)
	return n
}

// Admit makes a node of OpenApart one like the others.
func (c *Cluster) Admit(n *node.Node) {
	c.t.Helper()
	h := c.host(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	h.spec.Join = nil // it is no longer Alone
	c.running = append(c.running, n)
}

// Paused is the option for a node that starts with all services paused, so that a new cluster stays empty. See EndPause.
func Paused(s *Spec) { s.Pause = []string{"all"} }

// EndPause ends what the option Paused has done to a node, also for its restarts. The node must belong to a cluster.
func (c *Cluster) EndPause(n *node.Node) {
	c.t.Helper()
	h := c.host(n)
	c.mu.Lock()
	h.spec.Pause = c.spec.Pause
	services := h.process.services
	c.mu.Unlock()
	for _, service := range services {
		stays := slices.Contains(c.spec.Pause, service) || slices.Contains(c.spec.Pause, "all")
		if !stays {
			n.Parts().EndStartPause(service)
		}
	}
}

func (c *Cluster) openNew(opts []Option) (*node.Node, error) {
	h := &host{spec: c.spec.with(opts)}
	c.mu.Lock()
	c.made++
	h.spec.Name = cmp.Or(h.spec.Name, fmt.Sprint("n", c.made))
	if c.hosts[h.spec.Name] != nil {
		c.mu.Unlock()
		return nil, fmt.Errorf("the test has a node %s already: Restart it, or Forget it first", h.spec.Name)
	}
	place := len(c.hosts) % sim.Places
	c.hosts[h.spec.Name] = h
	c.mu.Unlock()
	if c.world != nil {
		h.machine = c.world.NewMachine(h.spec.Name)
		h.machine.MoveTo(place)
		c.connectNew(h.machine)
		if h.spec.zoned {
			h.spec.Zone = cmp.Or(h.spec.Zone, ZoneOf(place))
		}
		h.spec.Addr = cmp.Or(h.spec.Addr, h.machine.Addr(7400))
	} else if h.spec.Dir == "" {
		h.spec.Dir = testenv.TempDir(c.t)
	}
	return c.open(h)
}

// Restart opens a node again on its disk, and waits until it serves. If it still runs it is stopped first.
// In real time it gets new ports.
func (c *Cluster) Restart(n *node.Node, opts ...Option) *node.Node {
	c.t.Helper()
	return c.ready(c.TryRestart(n, opts...))
}

// TryRestart is Restart without the wait.
func (c *Cluster) TryRestart(n *node.Node, opts ...Option) (*node.Node, error) {
	c.t.Helper()
	if err := c.TryStop(n); err != nil {
		return nil, err
	}
	h := c.host(n)
	c.mu.Lock()
	h.spec = h.spec.with(opts)
	c.mu.Unlock()
	return c.list(c.open(h))
}

// list adds n to the running nodes, unless there is an error.
func (c *Cluster) list(n *node.Node, err error) (*node.Node, error) {
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = append(c.running, n)
	return n, nil
}

func (c *Cluster) open(h *host) (*node.Node, error) {
	c.mu.Lock()
	s := h.spec
	c.mu.Unlock()
	process := &Process{Node: s.Name}
	if s.AtStart != nil {
		s.AtStart(&s, process)
	}
	for _, service := range s.Services {
		process.services = append(process.services, service.Name)
	}
	if s.Join == nil {
		for _, n := range c.Nodes() {
			s.Join = append(s.Join, n.Info().Addr)
		}
	}
	if m := h.machine; m != nil {
		p := m.Start()
		p.SetMemtableBytes(s.MemtableBytes)
		p.SetTuning(s.Tuning)
		s.Dir = cmp.Or(s.Dir, m.Dir())
		s.Network = p
		if s.Tap != nil {
			s.Network = s.Tap(p)
		}
		if s.Files == nil {
			s.Files = p.Files()
		}
		if s.BeforeRaftWrite == nil {
			s.BeforeRaftWrite = p.AwaitWrite
		}
		s.AwaitRunning = p.AwaitRunning
		if s.Now == nil {
			s.Now = m.Now
		}
	}
	if s.WitnessOf != nil {
		s.Witness = s.WitnessOf(s.Name)
	}
	if err := c.certify(&s); err != nil {
		return nil, fmt.Errorf("make a certificate for %s: %w", s.Name, err)
	}
	s.Logger, process.mute = c.timeline.logger(s.Logger)
	c.Logf("start %s", s.Name)
	n, err := c.openOrKill(h.machine, &s)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", s.Name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	h.node = n
	h.process = process
	c.closing.Go(func() { c.noteFailure(h, n) })
	return n, nil
}

// openOrKill opens a node. If a simulated one hangs meanwhile, it is killed, as a service manager would do. machine is nil in real time.
func (c *Cluster) openOrKill(machine *sim.Machine, s *Spec) (*node.Node, error) {
	ctx, cancel := c.patient()
	defer cancel()
	if machine == nil {
		return node.OpenIn(ctx, s.Config, s.Env)
	}
	limit := c.Patience() + patience // the end of ctx comes first
	cleanUps := make(chan func(), 1)
	killer := time.AfterFunc(limit, func() {
		c.Logf("kill -9 %s", s.Name)
		cleanUps <- machine.Crash()
	})
	n, err := node.OpenIn(ctx, s.Config, s.Env)
	if killer.Stop() {
		return n, err
	}
	cleanUp := <-cleanUps
	defer cleanUp()
	if err == nil {
		_ = n.Close() // its files fail
	}
	return nil, fmt.Errorf("it was killed, because it had not started in %v: does its disk hang?", limit)
}

// noteFailure waits until n has stopped, and adds the reason to the timeline if that was not the test's doing.
func (c *Cluster) noteFailure(h *host, n *node.Node) {
	<-n.Done()
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.node == n && n.Err() != nil {
		c.Logf("%s has stopped by itself: %v", n.Name(), n.Err())
	}
}

// TryReady waits until the node that TryOpen or TryRestart has returned serves, or says why it does not.
func (c *Cluster) TryReady(n *node.Node, err error) error {
	if err != nil {
		return err
	}
	ctx, cancel := c.patient()
	defer cancel()
	return n.Ready(ctx)
}

func (c *Cluster) ready(n *node.Node, err error) *node.Node {
	c.t.Helper()
	c.Must(c.TryReady(n, err))
	return n
}

// Stop shuts a node down cleanly: its calls of WhileLeading resign, and its tasks are interrupted. It stays a member and keeps its data.
func (c *Cluster) Stop(n *node.Node) {
	c.t.Helper()
	if err := c.TryStop(n); err != nil {
		c.t.Fatalf("stop %s: %v", n.Name(), err)
	}
}

// TryStop is Stop, and returns the error of Close. A simulated node that does not stop is killed, as a service
// manager would do.
func (c *Cluster) TryStop(n *node.Node) error {
	c.t.Helper()
	return c.stop("stop", n, func(n *node.Node) error {
		err := n.Resign(context.Background())
		n.LetOthersResign(context.Background())
		return errors.Join(err, n.Close())
	})
}

// TryShutdown is TryStop as a stop signal does it: the node drains first, and lets its tasks finish.
func (c *Cluster) TryShutdown(n *node.Node) error {
	c.t.Helper()
	return c.stop("shut down", n, func(n *node.Node) error { return n.Shutdown(context.Background(), nil) })
}

func (c *Cluster) stop(what string, n *node.Node, how func(*node.Node) error) error {
	c.t.Helper()
	n, process := c.take(n)
	if n == nil {
		return nil
	}
	c.Logf("%s %s", what, n.Name())
	shutDown := func() error { return how(n) }
	if c.world == nil {
		return shutDown()
	}
	closed := make(chan error, 1)
	c.closing.Go(func() { closed <- shutDown() })
	select {
	case err := <-closed:
		return err
	case <-time.After(patience):
		process.kill()
		c.Crash(n)
		return fmt.Errorf("%s was killed, because it had not stopped in %v: is it paused, or does its disk or a vnode hang?", n.Name(), patience)
	}
}

// Leave removes a node from the cluster, and waits until it has handed off its data and stopped.
func (c *Cluster) Leave(n *node.Node) {
	c.t.Helper()
	c.Logf("%s leaves", n.Name())
	ctx, cancel := c.patient()
	defer cancel()
	n = cmp.Or(c.Named(n.Name()), n)
	if err := n.Leave(ctx, n.Name()); err != nil {
		c.t.Fatalf("leave %s: %v", n.Name(), err)
	}
	c.AwaitStop(n)
}

// AwaitStop waits until n has stopped by itself. Its Err says why.
func (c *Cluster) AwaitStop(n *node.Node) {
	c.t.Helper()
	ctx, cancel := c.patient()
	defer cancel()
	select {
	case <-n.Done():
	case <-ctx.Done():
		c.t.Fatalf("%s has not stopped in %v", n.Name(), c.Patience())
	}
}

// Forget stops a node if it runs, and frees its name for a node on another machine.
func (c *Cluster) Forget(n *node.Node) {
	c.t.Helper()
	c.Stop(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.hosts, n.Name())
}

// Dir returns the node's data directory. It has another path after Kill, Crash and Wipe.
func (c *Cluster) Dir(n *node.Node) string {
	c.t.Helper()
	h := c.host(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.spec.Dir != "" {
		return h.spec.Dir
	}
	return h.machine.Dir()
}

// take removes the current node of n's name from the running ones; nil if it was stopped or killed before.
func (c *Cluster) take(n *node.Node) (*node.Node, *Process) {
	c.t.Helper()
	h := c.host(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	n = h.node
	h.node = nil
	c.running = slices.DeleteFunc(c.running, func(o *node.Node) bool { return o == n })
	return n, h.process
}

func (c *Cluster) host(n *node.Node) *host {
	c.t.Helper()
	c.mu.Lock()
	h := c.hosts[n.Name()]
	c.mu.Unlock()
	if h == nil {
		c.t.Fatalf("%s is not a node of this test", n.Name())
	}
	return h
}

// Secure is the option for a node with TLS and users. Unless it has a CertsDir, it gets a certificate of the
// cluster's Authority. If the whole cluster has the option, Client, HTTP and Request act as the user admin.
func Secure(s *Spec) { s.Secure = true }

// Authority returns the directory of the cluster's certificate authority.
func (c *Cluster) Authority() string {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.authority == "" {
		c.authority = testenv.MemoryDir(c.t)
		c.Must(certs.Init(c.authority))
	}
	return c.authority
}

// CertsDir returns where Secure puts the certificate of the named node.
func (c *Cluster) CertsDir(name string) string { return filepath.Join(c.Authority(), "nodes", name) }

// certify gives a secure node its certificate. A node on an empty disk gets a new key, since the cluster
// revokes that of a member that it removes.
func (c *Cluster) certify(s *Spec) error {
	if !s.Secure || s.CertsDir != "" {
		return nil
	}
	s.CertsDir = c.CertsDir(s.Name)
	if _, err := os.Stat(filepath.Join(s.Dir, "node.json")); err == nil && certs.HasNode(s.CertsDir) {
		return nil
	}
	host, _, err := net.SplitHostPort(s.Addr)
	if err != nil {
		return err
	}
	return certs.IssueNode(c.Authority(), s.CertsDir, []string{host}, 0)
}

// TLS returns the configuration of the user admin; nil unless the cluster is Secure.
func (c *Cluster) TLS() *tls.Config {
	c.t.Helper()
	if !c.spec.Secure {
		return nil
	}
	cfg, err := certs.ClientConfig(c.Authority())
	c.Must(err)
	return cfg
}
