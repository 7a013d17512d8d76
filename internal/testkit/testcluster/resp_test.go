package testcluster

import (
	"testing"

	"github.com/ringcore/ringcore/internal/node"
)

func TestRESPReadsWhatFillWrote(t *testing.T) {
	t.Parallel()
	Simulate(t, 1, node.Config{}, func(_ *testing.T, c *Cluster) {
		c.Fill(20, "v")
		c.WantFilled(20, "v")
		r := c.RESP(c.Node(0))
		r.Want("[v0 (nil) v19]", "mget", Key(0), Key(20), Key(19))
		r.Want("1", "del", Key(0))
		r.Want("-ERR", "incr", Key(1))
	})
}
