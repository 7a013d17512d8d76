package overload

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func hangDisks(c *testcluster.Cluster) {
	for _, n := range c.Nodes() {
		c.Machine(n).SetDisk(func(d *sim.Disk) { d.Hung = true })
	}
}

// The two near nodes take the writes with ease. While one pauses, the narrow link makes the quorum, and by its rate they
// would be late.
func TestPausedPeerGetsNoWriteRefused(t *testing.T) {
	acrossLinks(t, sim.TwoNearOneFar(150*time.Millisecond).Limited(linkRate), func(t *testing.T, c *testcluster.Cluster) {
		c.Must(c.Node(2).Admin().Drain(t.Context(), true))
		time.Sleep(time.Second)
		var calls linkCalls
		calls.Go(func() {
			time.Sleep(time.Second)
			for range 2 {
				time.Sleep(time.Second / 2)
				c.Pause(c.Node(1))
				time.Sleep(800 * time.Millisecond)
				c.Heal()
			}
		})
		const writes = 100
		write := linkNode("quorum")(c)
		for i := range writes {
			calls.start(t, 5*time.Second, func(ctx context.Context) error { return write(ctx, fmt.Sprint("key", i), linkValue) })
			time.Sleep(50 * time.Millisecond)
		}
		calls.Wait()
		t.Log(&calls)
		if calls.done < writes {
			t.Error("not all writes have succeeded")
		}
	})
}

// The node answers the canceled calls, but the client no longer knows them.
func TestCanceledCallsLeaveNoBacklog(t *testing.T) {
	acrossLinks(t, sim.ThreeZones, func(t *testing.T, c *testcluster.Cluster) {
		write := linkClient("default")(c)
		for range 20 {
			c.Must(write(t.Context(), "key", linkValue))
		}
		var canceled, later linkCalls
		put := func(ctx context.Context) error { return write(ctx, "key", linkValue) }
		hangDisks(c)
		canceled.start(t, time.Minute, func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer time.AfterFunc(20*time.Millisecond, cancel).Stop()
			return put(ctx)
		})
		canceled.Wait()
		c.Heal()
		time.Sleep(10 * time.Second)
		for range 5 {
			later.start(t, 5*time.Second, put)
		}
		later.Wait()
		if canceled.done > 0 || later.done < 5 || later.longest > time.Second {
			t.Errorf("canceled: %v; later: %v", &canceled, &later)
		}
	})
}
