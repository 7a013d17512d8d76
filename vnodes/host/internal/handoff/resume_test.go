package handoff_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// After a broken stream a transfer resumes behind what was acknowledged; after a restart
// of either node it starts over. Writes made meanwhile arrive in both cases.
func TestResumedHandoff(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const p, records, breakAt = 4, 400, 40
	for name, c := range map[string]struct {
		again  func(a, b *hosttest.Node)
		resume bool
	}{
		"broken stream":   {func(_, _ *hosttest.Node) {}, true},
		"target restarts": {func(_, b *hosttest.Node) { b.Restart() }, false},
		"target killed":   {func(_, b *hosttest.Node) { b.Crash(); b.Start() }, false},
		"source killed":   {func(a, _ *hosttest.Node) { a.Crash(); a.Start() }, false},
		"source stops":    {func(a, _ *hosttest.Node) { a.Restart() }, false},
		"both killed":     {func(a, b *hosttest.Node) { a.Crash(); b.Crash(); a.Start(); b.Start() }, false},
	} {
		hosttest.Subtest(t, name, func(t *testing.T) {
			w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) { n.Tune = func(c *env.Config) { c.ChunkBytes = 256 } })
			a, b := w.Node(1), w.Node(2)
			a.Fill(p, records)
			var acked, later, streams atomic.Int64
			var broken, onward atomic.Bool
			w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
				switch {
				case f.Opened != wire.OpHandoff:
				case f.N == 0:
					streams.Add(1)
					if broken.Load() && !onward.Load() {
						return hosttest.Sever
					}
				case f.Kind == wire.KindChunk && broken.Load():
					later.Add(1)
				case f.Answer && !broken.Load() && acked.Add(1) == breakAt:
					broken.Store(true)
					return hosttest.Sever
				}
				return hosttest.Deliver
			})
			s := w.Begin(hosttest.Move(p, 0, 1, 2))
			w.Until("the stream is broken", broken.Load)
			a.MustPut(hosttest.KeyIn(p, 0), "newer")
			c.again(a, b)
			a.MustPut(hosttest.KeyIn(p, 1), "newer too")
			later.Store(0)
			onward.Store(true)
			w.Committed(s)
			w.Settled()
			b.MustGet(hosttest.KeyIn(p, 0), "newer")
			b.MustGet(hosttest.KeyIn(p, 1), "newer too")
			for i := 2; i < records; i++ {
				b.MustGet(hosttest.KeyIn(p, i), fmt.Sprint("value", i))
			}
			whole := int64(records / 4) // chunks of the whole
			if resumed := later.Load() < whole-breakAt/2; resumed != c.resume {
				t.Errorf("%d chunks after the break, %d streams; resumed %t, want %t", later.Load(), streams.Load(), resumed, c.resume)
			}
		})
	}
}

// A session that gets nowhere ends, with the reason, and its places are free for others. If the source
// fails before it asks for that, it asks later.
func TestStalledSessionEnds(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		x := &trap{seen: make(map[wire.Failpoint]int), point: wire.SourceGivingUp, at: 1}
		w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) { c.StallTime, c.Failpoint = 200*time.Millisecond, x.pass }
		})
		const p = 4
		a := w.Node(1)
		a.Fill(p, 20)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHandoff && f.Answer {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		s := w.Begin(hosttest.Move(p, 0, 1, 2))
		w.Until("the session is aborted", func() bool {
			committed, known := w.State().Ended[s.ID]
			return known && !committed
		})
		if !strings.Contains(a.Log.String(), "transfer stalled") {
			t.Error("nothing is said")
		}
		if !x.hasSprung() {
			t.Errorf("%s is not passed", x.point)
		}
		w.Net.SetHook(nil)
		w.Do(hosttest.Move(p, 0, 1, 2))
		w.Node(2).Filled(p, 20)
	})
}
