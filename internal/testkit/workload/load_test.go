package workload

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestLoadThroughAPowerCut(t *testing.T) {
	t.Parallel()
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 3, node.Config{Services: Services()}, func(t *testing.T, c *testcluster.Cluster) {
		l := Start(t, c, Options{})
		time.Sleep(5 * time.Second)
		for kind, s := range l.Since(0) {
			if len(s.Errors) > 0 && kind != SwitchingTransactions { // a quorum bucket refuses Transact
				t.Errorf("%s fails in a healthy cluster: %s", kind, s.FirstError)
			}
		}
		n, killed := c.Node(0), l.Mark()
		c.Kill(n)
		time.Sleep(3 * time.Second)
		if s := l.Since(killed, NotAt(n)); len(s) != len(Kinds) {
			t.Errorf("only %d of %d kinds go on: %v", len(s), len(Kinds), s)
		}
		c.Restart(n)
		c.Settle()
		l.Check()
	})
}
