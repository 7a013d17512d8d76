package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"syscall"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/load"
	"github.com/ringcore/ringcore/internal/fastpath"
)

const bucket = "bench"

// ringcore is a cluster with default settings that holds records of a size.
func (b *bench) ringcore(ctx context.Context, nodes, records, size int) (*cluster, error) {
	return b.cluster(fmt.Sprintf("ringcore-%d-%d", nodes, records), records, size, func(c *cluster) error {
		return b.startRingcore(ctx, c, nodes)
	})
}

// startRingcore starts the nodes of c and its client, and writes its records.
func (b *bench) startRingcore(ctx context.Context, c *cluster, nodes int) error {
	if err := b.grow(ctx, c, nodes); err != nil {
		return err
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	return c.preload(ctx, func(keys, values [][]byte) error { return c.putMany(ctx, bucket, keys, values) })
}

func (c *cluster) putMany(ctx context.Context, bucket string, keys, values [][]byte) error {
	writes := make([]client.Write, len(keys))
	for i := range writes {
		writes[i] = client.Write{Key: keys[i], Value: values[i]}
	}
	return c.client.PutMany(ctx, bucket, writes, client.WriteOptions{})
}

// grow starts nodes until there are so many, and waits until no partition moves.
func (b *bench) grow(ctx context.Context, c *cluster, nodes int) error {
	for i := len(c.procs); i < nodes; i++ {
		var flags []string
		if i > 0 {
			flags = []string{"--join", c.procs[0].Field("addr")}
		} else if c.partitions > 0 {
			flags = []string{"--partitions", fmt.Sprint(c.partitions)}
		}
		if err := b.startNode(ctx, c, fmt.Sprint("n", i+1), flags...); err != nil {
			return err
		}
	}
	return until(ctx, "no partition moves", func(ctx context.Context) bool {
		return !slices.ContainsFunc(c.procs, func(p *proc) bool { return !settled(ctx, p.Field("http"), nodes) })
	})
}

// startNode adds a node to c, and waits until it serves.
func (b *bench) startNode(ctx context.Context, c *cluster, name string, flags ...string) error {
	ports, err := freePorts(4) // fixed ones, for restart
	if err != nil {
		return err
	}
	command := []string{
		"env", "RINGCORE_TEST=1", "RINGCORE_TEST_OFF=" + c.off.String(),
		cmp.Or(c.binary, b.binary), "start", "--name", name, "--data-dir", "data",
		"--addr", at(ports[0]), "--gossip-addr", at(ports[1]), "--http-addr", at(ports[2]), "--resp-addr", at(ports[3]),
	}
	if err := c.start(append(command, flags...)...); err != nil {
		return err
	}
	return c.procs[len(c.procs)-1].AwaitReady(ctx)
}

// restart stops all nodes, calls between, and starts them again behind a command prefix.
func (b *bench) restart(ctx context.Context, c *cluster, prefix []string, between func([]*proc) error) error {
	nodes := c.procs
	c.stop(syscall.SIGTERM)
	if err := between(nodes); err != nil {
		return err
	}
	for _, p := range nodes {
		if err := c.start(slices.Concat(prefix, p.Cmd.Args)...); err != nil {
			return err
		}
	}
	for _, p := range c.procs {
		if err := p.AwaitReady(ctx); err != nil {
			return err
		}
	}
	if err := b.grow(ctx, c, len(nodes)); err != nil {
		return err
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	note("restarted")
	l := load.Load{Target: c.target, Keys: min(c.records, 1000), Sizes: load.Size(c.size)}
	next := 0
	if err := until(ctx, "all partitions serve", func(ctx context.Context) bool { // a file opens at its first use
		for next < l.Keys && c.target.Get(ctx, 0, load.Key(c.records-1-next)) == nil {
			next++
		}
		return next == l.Keys && l.Fill(ctx) == nil
	}); err != nil {
		return err
	}
	note("all partitions serve")
	return c.awaitIdle(ctx)
}

// connect opens the client of a Ringcore cluster.
func (c *cluster) connect(ctx context.Context) error {
	cl, err := client.Open(fastpath.With(ctx, c.off), client.Config{Addrs: []string{c.procs[0].Field("addr")}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	c.client = cl
	c.target = bucketTarget(cl, bucket)
	c.close = func() { _ = cl.Close() }
	return nil
}

func bucketTarget(c *client.Client, bucket string) load.Target {
	return load.Target{
		Put: func(ctx context.Context, _ int, key, value []byte) error {
			return c.Put(ctx, bucket, key, value, client.WriteOptions{})
		},
		Get: func(ctx context.Context, _ int, key []byte) error {
			_, err := c.Get(ctx, bucket, key, client.ReadOptions{})
			return err
		},
	}
}

// settled reports whether a node knows n members that are up and hold partitions, and
// nothing moves.
func settled(ctx context.Context, addr string, n int) bool {
	var members []struct {
		Status string
		Up     bool
		Slots  int
	}
	var moving struct {
		Active  []json.RawMessage
		Waiting int
	}
	if ask(ctx, addr, "/v1/members", &members) != nil || ask(ctx, addr, "/v1/transfers", &moving) != nil {
		return false
	}
	for _, m := range members {
		if m.Status != "valid" || !m.Up || m.Slots == 0 {
			return false
		}
	}
	return len(members) == n && len(moving.Active) == 0 && moving.Waiting == 0
}

// ask reads JSON from a node.
func ask(ctx context.Context, addr, path string, v any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(v)
}
