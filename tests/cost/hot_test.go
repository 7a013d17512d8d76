package cost

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/units"
)

// Each order is a run that calls the same key three times. That key must answer all 64 partitions in one round.
func TestOrdersForOneItemHardlyWaitForEachOther(t *testing.T) {
	const crowd = 128
	testcluster.Simulate(t, 3, node.Config{Partitions: 64, Services: units.Services()}, func(t *testing.T, c *testcluster.Cluster) {
		driver := units.Driver{Client: c.Client(client.Config{})}
		order := driver.Load("run-hot", crowd).Unit
		latency := func(callers, each int) time.Duration {
			took := make([][]int, callers)
			var all sync.WaitGroup
			for caller := range callers {
				all.Go(func() {
					for range each {
						began := time.Now()
						if err := order(caller); err != nil {
							t.Error(err)
						}
						took[caller] = append(took[caller], int(time.Since(began).Microseconds()))
					}
				})
			}
			all.Wait()
			return time.Duration(median(slices.Concat(took...))) * time.Microsecond
		}
		latency(crowd, 2) // the partitions elect leaders, and greet each other
		alone, among := latency(1, 15), latency(crowd, 3)
		t.Logf("an order takes %v alone, and %v among %d", alone, among, crowd)
		if among > 2*alone {
			t.Error("that is over twice as long")
		}
	})
}
