package entities

import (
	"context"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

const service = "svc"

type none = struct{}

// eachLayout runs a story on three nodes, with one replica and with three, and with three in memory.
func eachLayout(t *testing.T, vnode func() ringcore.Vnode, story func(t *testing.T, c *testcluster.Cluster, replicas int)) {
	for _, l := range []struct {
		replicas int
		memory   bool
	}{{1, false}, {3, false}, {3, true}} {
		t.Run(fmt.Sprintf("replicas=%d,memory=%v", l.replicas, l.memory), func(t *testing.T) {
			cfg := config(l.replicas, vnode)
			if l.memory {
				cfg.Storage = "memory"
			}
			testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) { story(t, c, l.replicas) })
		})
	}
}

func config(replicas int, vnode func() ringcore.Vnode) node.Config {
	return node.Config{Partitions: 8, Services: []ringcore.Service{
		{Name: service, N: replicas, New: func(ringcore.Partition) ringcore.Vnode { return vnode() }},
	}}
}

// failOver turns off the power of a key's leader. The only replica comes back at once.
func failOver(c *testcluster.Cluster, key string, replicas int) {
	old := c.LeaderOf(service, "", key)
	c.Kill(old)
	if replicas > 1 {
		c.LeaderOf(service, "", key)
	}
	c.Restart(old)
	c.Settle()
}

// method is a typed command or query.
type method[A, R any] interface {
	Do(ctx context.Context, on typed.Caller, key string, args A) (R, error)
}

// do calls a method through the first node, and fails the test on an error.
func do[A, R any](t testing.TB, c *testcluster.Cluster, m method[A, R], key string, args A) R {
	t.Helper()
	r, err := m.Do(t.Context(), c.Node(0), key, args)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
