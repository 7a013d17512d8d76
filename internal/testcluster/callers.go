package testcluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/sim"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Bucket is the bucket of Put, WantGet and Leader.
const Bucket = "default"

// Put writes a key through the first running node.
func (c *Cluster) Put(key, value string) {
	c.t.Helper()
	c.PutAt(c.Node(0), key, value)
}

// PutAt writes a key through n.
func (c *Cluster) PutAt(n *node.Node, key, value string) {
	c.t.Helper()
	if err := n.KV().Put(c.t.Context(), Bucket, []byte(key), []byte(value), c.options()); err != nil {
		c.t.Fatalf("put %s at %s: %v", key, n.Name(), err)
	}
}

// WantGet reads a key through the given nodes, by default all that run. want is "" for a key without a value.
func (c *Cluster) WantGet(key, want string, at ...*node.Node) {
	c.t.Helper()
	if len(at) == 0 {
		at = c.Nodes()
	}
	for _, n := range at {
		obj, err := n.KV().Get(c.t.Context(), Bucket, []byte(key), c.options())
		if errors.Is(err, kv.ErrNotFound) && want == "" {
			continue
		}
		if err != nil || string(obj.Value) != want {
			c.t.Fatalf("get %s at %s: %q, %v; want %q", key, n.Name(), obj.Value, err, want)
		}
	}
}

// options keep the product's own timeout in virtual time. In real time the machine may be slow.
func (c *Cluster) options() kv.Options {
	if c.world != nil {
		return kv.Options{}
	}
	return kv.Options{Timeout: patience}
}

// Change commits a change of the cluster through the first running node.
func (c *Cluster) Change(req admin.ChangeRequest) {
	c.t.Helper()
	c.Logf("change: %s %s%s%s %s", req.Kind, req.Node, req.Old, req.Service, req.New)
	ctx, cancel := c.patient()
	defer cancel()
	req.Commit = true
	if _, err := c.Node(0).Admin().Change(ctx, req); err != nil {
		c.t.Fatalf("%s: %v", req.Kind, err)
	}
}

// Client opens a Go client, by default to all running nodes. It is closed with the test.
func (c *Cluster) Client(cfg client.Config) *client.Client {
	c.t.Helper()
	if cfg.Addrs == nil {
		for _, n := range c.Nodes() {
			cfg.Addrs = append(cfg.Addrs, n.Info().Addr)
		}
	}
	if cfg.Dial == nil {
		cfg.Dial = c.Network().Dial
	}
	if cfg.TLS == nil {
		cfg.TLS = c.TLS()
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	ctx, cancel := c.patient()
	defer cancel()
	cl, err := client.Open(fastpath.With(ctx, c.spec.Off), cfg)
	c.Must(err)
	c.t.Cleanup(func() { _ = cl.Close() }) // the test may have closed it
	return cl
}

// Dial opens a TCP connection from the clients' machine. It has the signature that net/http and go-redis take.
func (c *Cluster) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return c.Network().Dial(ctx, addr)
}

// ClientMachine returns the simulated machine from which clients dial, for faults of its links.
func (c *Cluster) ClientMachine() *sim.Machine {
	c.t.Helper()
	c.World()
	return c.outside
}

// HTTP returns a client for the nodes' HTTP addresses.
func (c *Cluster) HTTP() *http.Client {
	transport := &http.Transport{DialContext: c.Dial, TLSClientConfig: c.TLS()}
	c.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}
