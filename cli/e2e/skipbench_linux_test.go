package e2e

import (
	"strconv"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/ringcoretest"
)

// benchSkip times a whole test in the simulator: three nodes, and a month in which a lot closes each day.
func benchSkip(c *lotsCluster) {
	const days, day = 30, 24 * time.Hour
	began := time.Now()
	ringcoretest.Simulate(c.t, 3, ringcore.Config{Services: lots.Services}, func(t *testing.T, sim *ringcoretest.Cluster) {
		for i := 1; i <= days; i++ {
			lot := lots.Lot{Seller: "ann", Price: 1, Ends: sim.Now().Add(time.Duration(i) * day)}
			if _, err := lots.Open.Do(t.Context(), sim.Node(0), strconv.Itoa(i), lot); err != nil {
				t.Fatal(err)
			}
		}
		sim.Skip(days * day)
		if sold, err := lots.Balance.Do(t.Context(), sim.Node(0), "ann", lots.None{}); sold != days {
			t.Errorf("%d of %d lots are paid: %v", sold, days, err)
		}
	})
	took := time.Since(began)
	bar(c.t, took < 2*time.Second, "a month in the simulator, with a timer a day and the nodes' start: %v; goal 2 s", took.Round(time.Millisecond))
}
