package testcluster

import (
	"net/http"
	"testing"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
)

func TestSecureNodeOutlivesAPowerCut(t *testing.T) {
	t.Parallel()
	Simulate(t, 3, node.Config{}, func(t *testing.T, c *Cluster) {
		c.Must(c.Client(client.Config{}).Put(t.Context(), Bucket, []byte("k"), []byte("1"), client.WriteOptions{}))
		n := c.Leader("k")
		c.Kill(n)
		n = c.Restart(n)
		c.AwaitHealthy()
		if res, body := c.Request(n, http.MethodGet, "/v1/kv/default/k", ""); res.TLS == nil || body != "1" {
			t.Errorf("%s: %s", res.Status, body)
		}
	}, Secure)
}
