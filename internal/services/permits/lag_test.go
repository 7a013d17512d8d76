package permits

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

const testRate = 20

// startsUnderRate has all nodes use permits for six seconds, and returns when their tries have started. step runs between
// the arrival of a permit and its try. No try ends.
func (n *network) startsUnderRate(step func(ring.NodeID)) (starts []time.Time) {
	ctx, cancel := context.WithTimeout(n.t.Context(), 6*time.Second)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	try := func(id ring.NodeID, p Permit) {
		step(id)
		if p.Await(ctx) {
			mu.Lock()
			defer mu.Unlock()
			starts = append(starts, time.Now())
		}
	}
	for _, id := range testNodes {
		w := n.broker(id).NewWaiter(testName, Rule{Limit: taskcall.Limit{PerSecond: testRate}, OnNode: 1000}, nil)
		w.Want("", 1000)
		all.Go(func() {
			for system.Sleep(ctx, 5*time.Millisecond) {
				for _, p := range w.Take(1000) {
					all.Go(func() { try(id, p) })
				}
			}
		})
	}
	all.Wait()
	return starts
}

func TestLateTriesThatTheKeeperDoesNotHearOfMakeNoBurst(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, _ ring.NodeID) {
		const stall = 800 * time.Millisecond
		stallEnds := time.Now().Add(3 * time.Second)
		starts := n.startsUnderRate(func(id ring.NodeID) {
			if left := time.Until(stallEnds); id == node && left > 0 && left < stall {
				time.Sleep(left)
				n.deaf.Store(node)
			}
		})
		if len(starts) < 4*testRate {
			t.Errorf("%d tries in six seconds", len(starts))
		}
		for i := testRate; i < len(starts); i++ {
			if d := starts[i].Sub(starts[i-testRate]); d < time.Second {
				t.Fatalf("%d tries in %v", testRate+1, d)
			}
		}
	})
}

func TestTriesThatStartInTimeCostNoRate(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, _, _ ring.NodeID) {
		if starts := n.startsUnderRate(func(ring.NodeID) {}); len(starts) < 11*testRate/2 {
			t.Errorf("%d tries in six seconds", len(starts))
		}
	})
}
