package operate

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// story runs f on n simulated nodes of 8 partitions, beside other tests.
func story(t *testing.T, n int, cfg node.Config, f func(*testing.T, *testcluster.Cluster), opts ...testcluster.Option) {
	t.Helper()
	t.Parallel()
	cfg.Partitions = 8
	testcluster.Simulate(t, n, cfg, f, opts...)
}

// seed is the option for a node that is given only the address of n.
func seed(n *node.Node) testcluster.Option {
	return func(s *testcluster.Spec) { s.Join = []string{n.Info().Addr} }
}

// notes is the option for a node with a leaderless service of one replica.
var notes = testcluster.Services(testcluster.Service("notes", 1, testcluster.Highest{}))

var (
	toAllReplicas = kv.Options{W: wire.QuorumAll}
	discard       = slog.New(slog.DiscardHandler)
)

func state(n *node.Node) *metadata.State { return n.Parts().Meta.State() }

// awaitView waits until n's answer to GET path satisfies ok.
func awaitView[T any](t *testing.T, c *testcluster.Cluster, n *node.Node, path string, ok func(T) bool) {
	t.Helper()
	testcluster.Eventually(t, path, func() error {
		var v T
		if res, body := c.Request(n, "GET", path, ""); res.StatusCode != http.StatusOK || json.Unmarshal([]byte(body), &v) != nil || !ok(v) {
			time.Sleep(100 * time.Millisecond) // each request goes to all nodes
			return fmt.Errorf("%s: %s", res.Status, body)
		}
		return nil
	})
}
