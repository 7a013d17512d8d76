package resize

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/vnodes"
)

// longestPause is the most that a request may wait for a resize without faults.
const longestPause = time.Second

// hooks lets a story act when a node passes a failpoint of a resize.
type hooks struct {
	act atomic.Pointer[func(n *node.Node, p wire.Failpoint) error]
}

func (h *hooks) set(act func(n *node.Node, p wire.Failpoint) error) { h.act.Store(&act) }

// once calls act in the first node that passes p and that pick accepts, and then sends that node.
func (h *hooks) once(p wire.Failpoint, pick func(*node.Node) bool, act func(*node.Node) error) <-chan *node.Node {
	var sprung atomic.Bool
	victim := make(chan *node.Node, 1)
	h.set(func(n *node.Node, at wire.Failpoint) error {
		if at != p || !pick(n) || sprung.Swap(true) {
			return nil
		}
		defer func() { victim <- n }()
		return act(n)
	})
	return victim
}

func anyNode(*node.Node) bool   { return true }
func leads(n *node.Node) bool   { return n.Parts().Meta.Leading() }
func follows(n *node.Node) bool { return !leads(n) }

// simulate is testcluster.Simulate with 8 partitions and hooks.
func simulate(t *testing.T, nodes int, cfg node.Config, story func(t *testing.T, c *testcluster.Cluster, h *hooks), opts ...testcluster.Option) {
	t.Helper()
	cfg.Partitions = 8
	testcluster.Simulate(t, 0, cfg, func(t *testing.T, c *testcluster.Cluster) {
		h := new(hooks)
		for i := range nodes {
			name := fmt.Sprint("n", i+1)
			c.Join(testcluster.Named(name), func(s *testcluster.Spec) {
				s.Failpoint = func(p wire.Failpoint) error {
					if act, n := h.act.Load(), c.Named(name); act != nil && n != nil && n.Parts() != nil && slices.Contains(wire.ResizeFailpoints(), p) {
						return (*act)(n, p)
					}
					return nil
				}
			})
		}
		c.Settle()
		story(t, c, h)
	}, opts...)
}

func receive(t *testing.T, victim <-chan *node.Node, what any) *node.Node {
	t.Helper()
	select {
	case n := <-victim:
		return n
	case <-time.After(2 * time.Minute):
		t.Fatalf("no node has passed %v", what)
		return nil
	}
}

// wantServed fails if a call has failed, or has taken longer than bound.
func wantServed(t *testing.T, stats workload.Stats, bound time.Duration) {
	t.Helper()
	for kind, s := range stats {
		if len(s.Errors) > 0 {
			t.Errorf("%s: errors %v, the first: %s", kind, s.Errors, s.FirstError)
		}
		if s.Longest > bound {
			t.Errorf("%s: a call took %v: %s", kind, s.Longest, s.Slowest)
		}
	}
}

// awaitOnly waits until each node has just one directory of vnodes.
func awaitOnly(t *testing.T, c *testcluster.Cluster, dir string) {
	t.Helper()
	for _, n := range c.Nodes() {
		testcluster.Eventually(t, n.Name()+" has only "+dir, func() error {
			dirs, err := filepath.Glob(filepath.Join(c.Dir(n), "clusters", "*", "vnodes*"))
			if err == nil && (len(dirs) != 1 || filepath.Base(dirs[0]) != dir) {
				err = fmt.Errorf("it has %v", dirs)
			}
			return err
		})
	}
}

// station is the vnode of a service whose keys each set a timer and send a numbered message at every kick.
type station struct{}

const stations = 12

type tally struct{ kicks, rings, received, disordered int }

func readTally(b []byte) (s tally) {
	_, _ = fmt.Sscan(string(b), &s.kicks, &s.rings, &s.received, &s.disordered) // zeros for a new key
	return s
}

func (station) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	value, _ := tx.Get(tx.Key())
	s, verb, n := readTally(value), "", 0
	switch _, _ = fmt.Sscan(string(cmd), &verb, &n); verb {
	case "kick": // n is the next station
		s.kicks++
		tx.At(fmt.Sprint("ring", s.kicks), tx.Now().Add(time.Duration(s.kicks%8)*300*time.Millisecond), []byte("ring"))
		tx.Send("stations", "", fmt.Append(nil, n), fmt.Append(nil, "receive ", s.kicks))
	case "ring":
		s.rings++
	case "receive":
		if s.received++; n != s.received {
			s.disordered++
		}
	}
	tx.Put(tx.Key(), fmt.Append(nil, s.kicks, s.rings, s.received, s.disordered))
	return nil, nil
}

func (station) Query(tx *vnodes.Tx, q []byte) ([]byte, error) {
	return testcluster.Register{}.Query(tx, q)
}

func withStations(n int, others ...vnodes.Service) []vnodes.Service {
	return append(slices.Clip(others), testcluster.Service("stations", n, station{}))
}

// kickStations kicks one station after another. check stops that, and waits until each timer and message has run once.
func kickStations(t *testing.T, c *testcluster.Cluster, every time.Duration) (check func()) {
	ctx, stop := context.WithCancel(t.Context())
	var kicker sync.WaitGroup
	t.Cleanup(kicker.Wait)
	var acknowledged [stations]int
	kicker.Go(func() {
		for i := 0; system.Sleep(ctx, every); i++ {
			if nodes := c.Nodes(); len(nodes) > 0 {
				call := wire.Call{Key: fmt.Append(nil, i%stations), Body: fmt.Append(nil, "kick ", (i+1)%stations)}
				if _, err := nodes[i%len(nodes)].Command(t.Context(), "stations", call); err == nil {
					acknowledged[i%stations]++
				}
			}
		}
	})
	return func() {
		t.Helper()
		stop()
		if kicker.Wait(); slices.Max(acknowledged[:]) == 0 {
			t.Error("no kick has succeeded")
		}
		testcluster.Eventually(t, "all timers and messages have run once", func() error {
			var all [stations]tally
			for i := range all {
				value, err := c.Node(0).Query(t.Context(), "stations", wire.Call{Key: fmt.Append(nil, i)})
				if all[i] = readTally(value); err != nil {
					return err
				}
			}
			for i, s := range all {
				if next := all[(i+1)%stations]; s.kicks < acknowledged[i] || s.rings != s.kicks || next.received != s.kicks || next.disordered > 0 {
					return fmt.Errorf("station %d has %+v after %d acknowledged kicks, and the next %+v", i, s, acknowledged[i], next)
				}
			}
			return nil
		})
	}
}
