package client

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// bubbleClient is a client of a newCluster of three replicas.
func bubbleClient(t *testing.T, cfg Config) (*cluster, *Client) {
	f := newCluster(t, 3, 3)
	return f, f.open(cfg)
}

// A node that hangs is left within a second: what may run twice goes to another node,
// the rest is reported. It is used again as soon as it answers.
func TestHungNode(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f, c := bubbleClient(t, Config{})
		put(t, c, "a", "1")
		owner := f.owner("a", 0)
		owner.set(func() { owner.mute = true })

		begun := time.Now()
		ends := make(chan error, 1)
		go func() {
			_, err := c.Command(t.Context(), "kv", Call{Bucket: "b", Key: []byte("a"), Body: []byte("x"), Timeout: time.Minute})
			ends <- err
		}()
		put(t, c, "a", "2")
		if err := <-ends; !errors.Is(err, ErrMaybe) {
			t.Errorf("a command that may not run twice: %v", err)
		}
		if took := time.Since(begun); took > time.Second {
			t.Errorf("left after %v", took)
		}
		asked := owner.count(wire.OpQuery)
		begun = time.Now()
		wantValue(t, c, "a", "2")
		if took := time.Since(begun); took > 0 || owner.count(wire.OpQuery) != asked {
			t.Errorf("asked it again, for %v", took)
		}
		time.Sleep(10 * time.Second)
		owner.set(func() { owner.mute = false })
		time.Sleep(probeMost + probeTimeout)
		wantValue(t, c, "a", "2")
		if owner.count(wire.OpQuery) != asked+1 {
			t.Error("the node that is back is not used")
		}
	})
}

// Two nodes that hang cost no more time than one: both are found out at once.
func TestTwoHungNodes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f, c := bubbleClient(t, Config{})
		for i := range 20 {
			put(t, c, fmt.Sprint(i), "1") // connects to all
		}
		for s := range 2 {
			f.owner("a", s).set(func() { f.owner("a", s).mute = true })
		}
		begun := time.Now()
		put(t, c, "a", "2")
		if took := time.Since(begun); took > time.Second {
			t.Errorf("took %v", took)
		}
	})
}

// A node that is merely slow keeps its connection, and a client that waits for nothing
// sends nothing.
func TestSlowNodeIsKept(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 3*time.Hour)
		f, c := bubbleClient(t, Config{})
		put(t, c, "a", "1")
		owner := f.owner("a", 0)
		pings := owner.count(wire.OpPing)
		time.Sleep(time.Hour)
		if n := owner.count(wire.OpPing) - pings; n != 0 {
			t.Errorf("%d pings from an idle client", n)
		}
		owner.set(func() { owner.slow = 3 * time.Second })
		begun := time.Now()
		if _, err := c.Command(t.Context(), "kv", Call{Bucket: "b", Key: []byte("a"), Body: []byte("x"), Timeout: time.Minute}); errors.Is(err, ErrMaybe) {
			t.Errorf("a slow command: %v", err)
		}
		if took := time.Since(begun); took != 3*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

// A query that a node takes long for is answered by another one, without waiting for the
// first to be given up. A command is not: it may run twice then.
func TestHedge(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f, c := bubbleClient(t, Config{})
		for i := range 20 {
			put(t, c, fmt.Sprint(i), "1") // connects to all
		}
		put(t, c, "a", "1")
		owner := f.owner("a", 0)
		owner.set(func() { owner.slow = 3 * time.Second })
		begun := time.Now()
		key := []byte("a")
		obj, err := c.Get(t.Context(), "b", key, ReadOptions{R: One})
		key[0] = 'x' // is the caller's again
		if took := time.Since(begun); took != hedgeAfter || err != nil || string(obj.Value) != "1" {
			t.Errorf("get took %v: %q, %v", took, obj.Value, err)
		}
		peer := c.view.Load().peers[owner.id]
		if peer.usable() {
			t.Error("the slow node is asked first again at once")
		}
		time.Sleep(2 * probeFirst)
		if !peer.usable() {
			t.Error("a node that answers pings is not asked again")
		}
		begun = time.Now()
		put(t, c, "a", "2")
		if took := time.Since(begun); took < time.Second {
			t.Errorf("put took %v", took)
		}
		time.Sleep(time.Minute)
	})
}

// While a slow node's answer is to come, what another one says that knows less does not
// take its place.
func TestHedgeThatKnowsLess(t *testing.T) {
	for _, code := range []wire.Code{wire.QuorumNotMet, wire.Unavailable, wire.Internal} {
		bubble.Run(t, func(t *testing.T) {
			f, c := bubbleClient(t, Config{})
			for i := range 20 {
				put(t, c, fmt.Sprint(i), "1") // connects to all
			}
			put(t, c, "a", "1")
			owner := f.owner("a", 0)
			owner.set(func() { owner.slow = time.Second })
			f.setRefuse(func(n *node, fr *wire.Frame) (wire.Code, string) {
				if n != owner && fr.Op == wire.OpQuery {
					return code, "no"
				}
				return wire.OK, ""
			})
			wantValue(t, c, "a", "1")
			time.Sleep(time.Minute)
		})
	}
}

// A replica that is much further away than another one is asked after it, until it is near
// again: what it coordinates would be as slow as it is far.
func TestFarNodeIsAskedLast(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f, c := bubbleClient(t, Config{})
		owner := f.owner("a", 0)
		for _, far := range []time.Duration{0, 100 * time.Millisecond, 0} {
			owner.set(func() { owner.far = far })
			for begun := time.Now(); time.Since(begun) < 4*time.Second; time.Sleep(tendEvery) {
				for i := range 20 { // connects to all
					put(t, c, fmt.Sprint(i), "1")
				}
			}
			asked := owner.count(wire.OpCommand)
			put(t, c, "a", "1")
			if straight := owner.count(wire.OpCommand) > asked; straight != (far == 0) {
				t.Errorf("at a distance of %v it is asked first: %v", far, straight)
			}
		}
	})
}

// Callers wait for answers that come one after the other, and ask nothing else: the node hears
// of them all the same, or it would take them for gone.
func TestWhoWaitsSaysSo(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f, c := bubbleClient(t, Config{})
		put(t, c, "a", "1")
		owner := f.owner("a", 0)
		before := owner.count(wire.OpPing)
		var asked sync.WaitGroup
		for i := range 20 {
			owner.set(func() { owner.slow = time.Duration(i) * 100 * time.Millisecond })
			asked.Go(func() {
				if _, err := c.Command(t.Context(), "kv", Call{Bucket: "b", Key: []byte("a"), Body: []byte("x"), Timeout: time.Minute}); err == nil {
					t.Error("an unknown command ran")
				}
			})
			synctest.Wait()
		}
		asked.Wait()
		if n := owner.count(wire.OpPing) - before; n < 6 {
			t.Errorf("%d signs of life in 1.9 s", n)
		}
	})
}

// Through a replica that is as far as the first, a value would cross the long link once more.
func TestFarNodeGivesWayOnlyToANearOne(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f, c := bubbleClient(t, Config{})
		v := c.view.Load()
		far, near := v.peers[f.owner("a", 0).id], v.peers[f.owner("a", 2).id]
		far.measured(150 * time.Millisecond)
		near.measured(time.Millisecond)
		if got := v.pick(v.ring.Locate("b", []byte("a")), nil); got != near {
			t.Errorf("%s is asked, want %s", got.name, near.name)
		}
	})
}
