package ringcoretest

import (
	"context"
	"net"
	"net/http"

	"github.com/ringcore/ringcore/client"
)

// Client opens a Go client, which is closed when the test ends. The zero Config connects to all running nodes. Under
// Simulate, the client runs on a simulated machine of its own, into which no faults are injected. To call typed methods
// with the client, wrap it with typed.Client.
func (c *Cluster) Client(cfg client.Config) *client.Client {
	c.t.Helper()
	return c.nodes.Client(cfg)
}

// HTTPClient returns a client that reaches each node at "http://" + n.Info().HTTPAddr. It needs [Simulate].
func (c *Cluster) HTTPClient() *http.Client {
	c.t.Helper()
	return c.machines("HTTPClient").HTTP()
}

// Dial opens a TCP connection to one of the addresses in a node's Info. It fits redis.Options.Dialer of go-redis:
//
//	redis.NewClient(&redis.Options{Addr: n.Info().RESPAddr, Dialer: c.Dial})
func (c *Cluster) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return c.nodes.Dial(ctx, network, addr)
}
