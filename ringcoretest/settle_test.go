package ringcoretest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
)

func TestSettleWaitsUntilAReleaseIsInUse(t *testing.T) {
	wantReleasesInUseAfter(t, (*ringcoretest.Cluster).Settle)
}

func TestSkipWaitsUntilAReleaseIsInUse(t *testing.T) {
	wantReleasesInUseAfter(t, func(c *ringcoretest.Cluster) { c.Skip(time.Hour) })
}

// wantReleasesInUseAfter upgrades and rolls back, and calls wait after each restart.
func wantReleasesInUseAfter(t *testing.T, wait func(*ringcoretest.Cluster)) {
	release := func(version int) ringcore.Config {
		return ringcore.Config{Capabilities: []ringcore.Capability{{Name: "prices", Newest: version}}}
	}
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			ringcoretest.Simulate(t, nodes, release(1), func(t *testing.T, c *ringcoretest.Cluster) {
				for _, version := range []int{2, 1} {
					for _, n := range c.Nodes() {
						c.RestartWith(n, release(version))
						wait(c)
					}
					for _, n := range c.Nodes() {
						if got := n.Capability("prices"); got != version {
							t.Errorf("%s uses version %d, want %d", n.Info().Name, got, version)
						}
					}
				}
			})
		})
	}
}
