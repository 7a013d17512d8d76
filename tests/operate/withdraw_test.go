package operate

import (
	"net/http"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

const shutdownDelay = 10 * time.Second

func awaitUnready(t *testing.T, c *testcluster.Cluster, n *node.Node) {
	testcluster.Eventually(t, "/readyz fails", func() error {
		res, body := c.Request(n, "GET", "/readyz", "")
		return testcluster.Mentions(res.Status+body, "503", "--shutdown-delay")
	})
}

func TestNodeServesForTheShutdownDelayAfterItIsUnready(t *testing.T) {
	for name, stop := range map[string]func(*testing.T, *node.Node) error{
		"close": func(_ *testing.T, n *node.Node) error { return (*ringcore.Node)(n.Handle()).Close() },
		"leave": func(t *testing.T, n *node.Node) error { return n.Leave(t.Context(), n.Name()) },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 4, node.Config{Partitions: 8, ShutdownDelay: shutdownDelay}, func(t *testing.T, c *testcluster.Cluster) {
				n := c.Node(0)
				stopped := make(chan error, 1)
				go func() { stopped <- stop(t, n) }()
				awaitUnready(t, c, n)
				for i := range 9 {
					time.Sleep(shutdownDelay / 10)
					res, body := c.Request(n, "PUT", "/v1/kv/default/"+testcluster.Key(i), "v")
					if res.StatusCode >= http.StatusMultipleChoices || !res.Close {
						t.Errorf("after %d s: %s %s; the connection is closed: %t", i+1, res.Status, body, res.Close)
					}
				}
				c.Must(<-stopped)
				c.AwaitStop(n)
			})
		})
	}
}

// A drain would fail here, and leave the node ready.
func TestWithdrawalNeedsNoRaftLeader(t *testing.T) {
	story(t, 3, node.Config{Partitions: 8, ShutdownDelay: shutdownDelay}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		c.Isolate(n)
		n.Withdraw()
		awaitUnready(t, c, n)
		c.Heal()
	})
}
