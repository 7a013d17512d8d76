package data

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A follower that has missed 2.4 MB gets them at the rate of transfers, unless requests wait for it.
func TestCatchUpKeepsToTheRateOfTransfers(t *testing.T) {
	testenv.Slow(t)
	const keys, size, rate = 40, 60_000, 256 << 10
	for name, needed := range map[string]bool{"spare": false, "needed": true} {
		subStory(t, name, 3, node.Config{Partitions: 8}, func(t *testing.T, c *cluster) {
			n1, n2, n3 := three(c)
			c.Fill(keys, "old")
			_, err := n1.Admin().SetLimits(t.Context(), admin.LimitsRequest{Limits: admin.Limits{BytesOut: rate}})
			c.Must(err)
			c.Stop(n3)
			value := strings.Repeat("v", size)
			c.Fill(keys, value)
			c.Stop(n2)
			n1 = c.Restart(n1) // applied entries are kept in memory only
			if !needed {
				c.Restart(n2)
				c.WantFilled(keys, value, n1)
			}
			began := time.Now()
			n3 = c.Restart(n3)
			c.WantFilled(keys, value, n1)
			await(t, "the follower has all", func() (any, bool) { return groupCounts(n3), groupCounts(n3).Snapshots >= 8 })
			if took := time.Since(began); (took < 2*time.Second) != needed {
				t.Errorf("it took %v", took)
			}
		})
	}
}
