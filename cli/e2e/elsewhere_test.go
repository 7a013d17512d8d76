package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// Nodes that are all killed and started on other ports, one after the other and without a word
// of where the others are, are the same cluster again; also on ports that were each other's.
func TestAllNodesMoveWithoutJoin(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "16")
	nodes := []*process{n1, startProcess(t, "n2", "--join", n1.addr), startProcess(t, "n3", "--join", n1.addr)}
	settle(t, nodes...)
	n1.ok("kv", "put", "key", "value")
	saved(t, nodes...)
	for _, p := range nodes {
		p.args = p.args[:4] // no --join
	}
	for _, where := range []string{"free ports", "each other's ports"} {
		killAll(nodes)
		before := []string{nodes[1].addr, nodes[2].addr, nodes[0].addr}
		for i, p := range nodes {
			if where == "free ports" {
				before[i] = freeAddr(t)
			}
			p.start("--addr", before[i])
			p.awaitReady()
			if i == 0 {
				until(t, "n1 listens where it was before", func() error {
					if said := p.said(); !strings.Contains(said, "listening where this node was before") {
						return fmt.Errorf("%s", said)
					}
					return nil
				})
			}
		}
		settle(t, nodes...)
		if got := nodes[2].ok("kv", "get", "key"); got != "value" {
			t.Errorf("on %s: %q", where, got)
		}
	}
}
