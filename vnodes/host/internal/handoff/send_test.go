package handoff_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// Large partitions go to a target one at a time. Those that wait are not stuck, small ones pass, and
// a hung transfer holds the others back only until it is aborted.
func TestLargePartitionsQueue(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		var hung atomic.Bool
		w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) {
				c.Failpoint = func(p wire.Failpoint) error {
					if p == wire.SourceOpened && !hung.Swap(true) {
						<-t.Context().Done()
					}
					return nil
				}
			}
		})
		a, large := w.Node(1), strings.Repeat("x", transfer.LargeBytes)
		a.MustPut(hosttest.KeyIn(0, 0), large)
		a.MustPut(hosttest.KeyIn(2, 0), large)
		a.Fill(4, 10)
		m := a.Host.Load()
		if err := m.Env.Disk.Flush(); err != nil {
			t.Fatal(err)
		}
		first := w.Begin(hosttest.Move(0, 0, 1, 2))
		w.Until("the first transfer hangs", hung.Load)
		second := w.Begin(hosttest.Move(2, 0, 1, 2))
		w.Committed(w.Begin(hosttest.Move(4, 0, 1, 2)))
		w.Until("the second is queued, and not stuck", func() bool {
			return slices.ContainsFunc(m.Progress(), func(p transfer.Progress) bool {
				return p.Session == second && p.Queued() && p.Still == 0
			})
		})
		w.Abort(first.ID)
		w.Committed(second)
	})
}
