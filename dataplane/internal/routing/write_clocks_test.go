package routing

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// unheardClocks never hears another node's time. It gives in to a caller that spins, so that the test ends.
type unheardClocks struct{ asked atomic.Int64 }

const spinning = 10_000 // calls of Sure

func (c *unheardClocks) Sure() bool { return c.asked.Add(1) > spinning }

func (*unheardClocks) Compared(ring.NodeID) bool { return false }

func TestWriteStopsWaitingForClocksAtItsDeadline(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		clocks := new(unheardClocks)
		a := c.nodes["a"]
		a.router.Clocks = clocks
		_, err := c.command("a", "put 1")
		time.Sleep(time.Second)
		if clocks.asked.Load() > spinning {
			t.Error("the write spins after its deadline")
		}
		if got := a.value("k", ""); err == nil || got != "" {
			t.Errorf("the write has returned %v, and stored %q", err, got)
		}
		if left, _ := a.router.UnderWay(); left != 0 {
			t.Errorf("%d operations are left", left)
		}
	})
}
