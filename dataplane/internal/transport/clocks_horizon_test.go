package transport

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// horizonsOf runs the world for d, and returns how far ahead of the right time each horizon was that node has stored.
func (w *clockWorld) horizonsOf(node ring.NodeID, d time.Duration) (ahead []time.Duration) {
	ctx, stop := context.WithCancel(w.t.Context())
	c := w.up[node]
	var keeper sync.WaitGroup
	keeper.Go(func() {
		c.KeepHorizon(ctx, func(horizon time.Time) error {
			ahead = append(ahead, time.Until(horizon))
			return nil
		})
	})
	for began := time.Now(); time.Since(began) < d; {
		w.run(time.Second)
	}
	stop()
	keeper.Wait()
	return ahead
}

func TestHorizonIsStoredOnceAMinuteByTheClusterTime(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newClockWorld(t, map[ring.NodeID]time.Duration{"a": 24 * time.Hour, "b": 0, "c": 0})
		w.start("a")
		if stored := w.horizonsOf("a", 10*time.Second); len(stored) > 0 {
			t.Errorf("a node that is unsure of the time has stored %v", stored)
		}
		w.start("b", "c")
		stored := w.horizonsOf("a", 4*time.Minute+30*time.Second)
		if len(stored) != 5 {
			t.Errorf("%d horizons in four and a half minutes, want 5", len(stored))
		}
		for _, ahead := range stored {
			if (ahead - horizonEvery - horizonMargin).Abs() > time.Second {
				t.Errorf("a horizon is %v ahead", ahead)
			}
		}
	})
}

func TestLoneNodeStoresNoHorizon(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newClockWorld(t, map[ring.NodeID]time.Duration{"a": 0})
		w.start("a")
		if stored := w.horizonsOf("a", 2*time.Minute); len(stored) > 0 {
			t.Errorf("it has stored %v", stored)
		}
	})
}

// Release 7 reports no horizon. If it has been running, its time counts. If it starts too, this node's horizon does.
func TestHorizonBesideRelease7(t *testing.T) {
	for _, running := range []bool{true, false} {
		bubble.Run(t, func(t *testing.T) {
			older, newer := NewClocks(nil), NewClocks(nil)
			if running {
				older.adjust([]ring.NodeID{})
			}
			newer.Timeline().EnableIf(func() bool { return true })
			newer.RecallHorizon(time.Now().Add(time.Minute))
			time.Sleep(tickEvery)
			newer.record("b", older.report()[:clockReportLead], time.Now())
			newer.adjust([]ring.NodeID{"b", "c"})
			newer.Timeline().Overtake(false)
			if lead := newer.Timeline().Read().Lead(); !newer.Sure() || (lead == 0) != running {
				t.Errorf("the older node has been running: %v; this one is sure: %v, with a lead of %v", running, newer.Sure(), lead)
			}
		})
	}
}

// A node overtakes its horizon and writes for half a minute, before it hears the time from another.
func TestStampsDoNotGoBackWhenANodeBecomesSure(t *testing.T) {
	for _, running := range []bool{true, false} {
		bubble.Run(t, func(t *testing.T) {
			other := NewClocks(nil)
			if running {
				other.adjust([]ring.NodeID{})
			}
			c := NewClocks(func() time.Time { return time.Now().Add(-time.Hour) })
			c.Timeline().EnableIf(func() bool { return true })
			c.RecallHorizon(time.Now().Add(time.Minute))
			members := []ring.NodeID{"b", "c"}
			c.adjust(members)
			c.Timeline().Overtake(true)
			time.Sleep(30 * time.Second)
			issued := c.Timeline().Read().Stamps()

			c.record("b", other.report(), time.Now())
			c.adjust(members)
			if back := issued.Sub(c.Timeline().Read().Stamps()); !c.Sure() || back > time.Millisecond {
				t.Errorf("the other node has been running: %v; this one is sure: %v, and its stamps went back by %v", running, c.Sure(), back)
			}
		})
	}
}
