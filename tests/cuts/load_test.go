package cuts

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// Transactions that keep waiting for each other's locks still leave room for a cut.
func TestCutsUnderContention(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 3, bankConfig(3, nil), func(t *testing.T, c *testcluster.Cluster) {
		m := beginMirror(t, c)
		for _, n := range c.Nodes() {
			c.Machine(n).SetDisk(func(d *sim.Disk) { d.CommitTime = 5 * time.Millisecond })
		}
		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		defer callers.Wait()
		defer stop()
		for i := range 32 {
			callers.Go(func() {
				for ctx.Err() == nil {
					from := testenv.Rand(t).IntN(accounts)
					_ = transfer(ctx, c.Node(i%3), from, (from+1+testenv.Rand(t).IntN(accounts-1))%accounts, 1) // the sum tells
				}
			})
		}
		for range 3 {
			time.Sleep(500 * time.Millisecond)
			begun := time.Now()
			r := m.round()
			if m.wantWhole(); r.Records == 0 || time.Since(begun) > time.Second {
				t.Errorf("a round of %d records took %v", r.Records, time.Since(begun))
			}
		}
	})
}
