// Package ringcoretest runs a cluster inside a test: real nodes, on free ports of 127.0.0.1, with their
// data in temporary directories.
//
//	func TestMine(t *testing.T) {
//		c := ringcoretest.Start(t, 3, ringcore.Config{Services: []ringcore.Service{mine}})
//		reply, err := c.Node(0).Command(t.Context(), "mine", ringcore.Call{Key: []byte("k")})
//		…
//		c.Stop(c.Node(2)) // take a node down
//		c.Join()          // add another
//		c.Settle()        // wait for the transfers
//	}
//
// An exact service needs a majority of each partition's replicas: start three nodes to stop one.
// Stop is a clean shutdown; to test kill -9, run nodes as separate processes. Package vnodetest checks a
// vnode without a cluster.
//
// Nodes are closed when the test ends. The helpers fail the test instead of returning errors.
package ringcoretest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testenv"
)

// patience is how long a helper waits for what it waits for.
const patience = time.Minute

// Cluster is a set of nodes in the test's process. Call its methods from any goroutine that may fail the
// test.
type Cluster struct {
	t   testing.TB
	cfg ringcore.Config

	mu    sync.Mutex // of what follows; held for no longer than that
	nodes []*ringcore.Node
	dirs  map[string]string // by name, also of nodes that are down
	made  int               // nodes so far, for names
}

// Start opens a cluster of n nodes and waits until it has settled. All nodes use cfg, except that Start
// sets Name, Dir, Join and the addresses. Partitions defaults to 16, and nothing is logged without a
// Logger.
func Start(t testing.TB, n int, cfg ringcore.Config) *Cluster {
	t.Helper()
	if cfg.Partitions == 0 {
		cfg.Partitions = 16
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Addr, cfg.GossipAddr, cfg.HTTPAddr, cfg.RESPAddr = "127.0.0.1:0", "", "off", "off"
	cfg.OneMachine = true
	c := &Cluster{t: t, cfg: cfg, dirs: make(map[string]string)}
	for range n {
		c.Join()
	}
	c.Settle()
	return c
}

// Nodes returns the running nodes, oldest first.
func (c *Cluster) Nodes() []*ringcore.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// Node returns Nodes()[i].
func (c *Cluster) Node(i int) *ringcore.Node { return c.Nodes()[i] }

// Join adds a node and returns once it is a member. Its data arrives in the background; see Settle.
func (c *Cluster) Join() *ringcore.Node {
	c.t.Helper()
	dir := testenv.TempDir(c.t)
	c.mu.Lock()
	c.made++
	name := fmt.Sprint("n", c.made)
	c.dirs[name] = dir
	c.mu.Unlock()
	return c.open(name)
}

// Stop closes a node, which stays a member and keeps its data; see Restart.
func (c *Cluster) Stop(n *ringcore.Node) {
	c.t.Helper()
	c.forget(n)
	if err := n.Close(); err != nil {
		c.t.Fatalf("stop %s: %v", n.Info().Name, err)
	}
}

// Restart reopens a stopped node with its data, on new ports. Call [Cluster.Settle] before stopping another:
// with memory storage, the node needs all other replicas to catch up.
func (c *Cluster) Restart(n *ringcore.Node) *ringcore.Node {
	c.t.Helper()
	return c.open(n.Info().Name)
}

// Leave removes a node from the cluster and waits until it has handed off its data.
func (c *Cluster) Leave(n *ringcore.Node) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	name := n.Info().Name
	if err := n.Leave(ctx, name); err != nil {
		c.t.Fatalf("leave %s: %v", name, err)
	}
	select {
	case <-n.Done():
	case <-ctx.Done():
		c.t.Fatalf("%s has not left in %v", name, patience)
	}
	c.forget(n)
}

func (c *Cluster) forget(n *ringcore.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = slices.DeleteFunc(c.nodes, func(o *ringcore.Node) bool { return o == n })
}

// open opens the node of a name, as one of the cluster, and waits until it serves.
func (c *Cluster) open(name string) *ringcore.Node {
	c.t.Helper()
	cfg := c.cfg
	cfg.Name = name
	for _, n := range c.Nodes() {
		cfg.Join = append(cfg.Join, n.Info().Addr)
	}
	c.mu.Lock()
	cfg.Dir = c.dirs[name]
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	n, err := ringcore.Open(ctx, cfg)
	if err != nil {
		c.t.Fatalf("open %s: %v", name, err)
	}
	c.t.Cleanup(func() {
		if err := n.Close(); err != nil {
			c.t.Errorf("close %s: %v", name, err)
		}
	})
	if err := n.Ready(ctx); err != nil {
		c.t.Fatalf("%s: %v", name, err)
	}
	c.mu.Lock()
	c.nodes = append(c.nodes, n)
	c.mu.Unlock()
	return n
}

// Settle waits until the running nodes agree on members and ring, reach each other, and have finished all
// transfers and catching up that do not need a stopped node.
func (c *Cluster) Settle() {
	c.t.Helper()
	nodes := c.Nodes()
	for _, n := range nodes {
		Eventually(c.t, n.Info().Name+" is at rest", func() error { return atRest(c.t.Context(), n, len(nodes)) })
	}
}

// atRest says what is still going on, as n sees it.
func atRest(ctx context.Context, n *ringcore.Node, running int) error {
	view := n.Admin()
	members, err := view.Members(ctx)
	if err != nil {
		return err
	}
	up, voters := 0, 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
		if m.Up {
			up++
		}
		if m.Status != "valid" {
			return fmt.Errorf("%s is %s", m.Name, m.Status)
		}
	}
	if up != running {
		return fmt.Errorf("%d of %d nodes are seen", up, running)
	}
	_, checks := view.Ready()
	for _, check := range checks {
		if check.Name == "slots" && !check.OK {
			return errors.New(check.Detail)
		}
	}
	moving, err := view.Transfers(ctx)
	switch {
	case err != nil:
		return err
	case up < len(members):
		return nil // what needs those that are down cannot move
	case up >= 3 && voters < 3:
		return fmt.Errorf("only %d nodes are raft voters", voters)
	case len(moving.Active)+moving.Waiting > 0:
		return fmt.Errorf("%d transfers are under way, %d wait", len(moving.Active), moving.Waiting)
	}
	return nil
}

// Eventually polls ok until it returns nil. After a minute it fails the test with the last error.
func Eventually(t testing.TB, what string, ok func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		err := ok()
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("%s: not yet: %v", what, errors.Join(err, ctx.Err()))
		}
	}
}
