//go:build linux && (amd64 || arm64)

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/client"
)

const bucket = "default"

func dataAddr(node int) string { return fmt.Sprint("127.0.0.1:", 17400+10*node) }
func endpoint(node int) string { return fmt.Sprint("http://127.0.0.1:", 17402+10*node) }
func nodeName(node int) string { return fmt.Sprint("n", node+1) }

// cluster has default settings, apart from the number of partitions. So has its client.
type cluster struct {
	trial  *trial
	nodes  servers
	client *client.Client
}

func (t *trial) newCluster(ctx context.Context, nodes int) (_ *cluster, err error) {
	c := &cluster{trial: t}
	for i := range nodes {
		if err := c.addServer(ctx); err != nil {
			return nil, err
		}
		if err := c.start(ctx, i, t.build); err != nil {
			return nil, err
		}
	}
	if err := c.awaitSettled(ctx); err != nil {
		return nil, err
	}
	c.client, err = c.connect(ctx)
	return c, err
}

func (c *cluster) connect(ctx context.Context) (*client.Client, error) {
	opened, err := client.Open(ctx, client.Config{Addrs: []string{dataAddr(0)}, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		c.trial.onCleanUp(opened.Close)
	}
	return opened, err
}

func (c *cluster) addServer(ctx context.Context) error {
	s, err := c.trial.newServer(ctx, nodeName(len(c.nodes)))
	if err == nil {
		c.nodes = append(c.nodes, s)
	}
	return err
}

// start starts a node, and waits until it is ready.
func (c *cluster) start(ctx context.Context, node int, b build) error {
	s := c.nodes[node]
	role := "--join=" + dataAddr(0)
	if node == 0 {
		role = fmt.Sprint("--partitions=", partitions())
	}
	if err := s.start(b.binary, "start", "--name", nodeName(node), "--data-dir", filepath.Join(s.dir, "data"), "--addr", dataAddr(node), role); err != nil {
		return err
	}
	return eventually(ctx, nodeName(node), func() error {
		_, err := fetch(ctx, node, "/readyz")
		return cmp.Or(s.crash(), err)
	})
}

// awaitSettled waits until all nodes hold their partitions. It does not ask for health, which an overload may lack.
func (c *cluster) awaitSettled(ctx context.Context) error {
	return eventually(ctx, "a settled cluster", func() error { return cmp.Or(c.nodes.crash(), c.settled(ctx)) })
}

func (c *cluster) settled(ctx context.Context) error {
	var status struct {
		Members []struct {
			Up    bool
			Slots int
		}
		Moving    struct{ Active, Waiting int }
		Transfers struct{ Change any }
	}
	body, err := fetch(ctx, 0, "/v1/cluster/status")
	if err := cmp.Or(err, json.Unmarshal(body, &status)); err != nil {
		return err
	}
	serving := 0
	for _, m := range status.Members {
		if m.Up && m.Slots > 0 {
			serving++
		}
	}
	moving := status.Moving.Active+status.Moving.Waiting > 0 || status.Transfers.Change != nil
	if serving < len(c.nodes) || moving {
		return fmt.Errorf("%+v", status)
	}
	behind, err := c.metric(ctx, "exact_replicas_behind")
	if behind > 0 {
		return fmt.Errorf("%g replicas are behind", behind)
	}
	return err
}

// metric returns the sum of a metric over all nodes.
func (c *cluster) metric(ctx context.Context, name string) (sum float64, _ error) {
	for node := range c.nodes {
		body, err := fetch(ctx, node, "/metrics")
		if err != nil {
			return 0, err
		}
		_, rest, _ := strings.Cut(string(body), "\nringcore_"+name+" ")
		text, _, _ := strings.Cut(rest, "\n")
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return 0, fmt.Errorf("metric %s: %w", name, err)
		}
		sum += n
	}
	return sum, nil
}

func (c *cluster) backUp(ctx context.Context) error {
	dir, err := c.trial.tempDir()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience())
	defer cancel()
	return execute(ctx, c.trial.build.binary, "backup", filepath.Join(dir, "backup"), "--endpoint", endpoint(0))
}

// join adds a node on a throttled volume, and waits until it has its partitions.
func (c *cluster) join(ctx context.Context) error {
	node := len(c.nodes)
	if err := c.addServer(ctx); err != nil {
		return err
	}
	if err := c.nodes[node].throttle(); err != nil {
		return err
	}
	if err := c.start(ctx, node, c.trial.build); err != nil {
		return err
	}
	return c.awaitSettled(ctx)
}

func fetch(ctx context.Context, node int, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience())
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint(node)+path, nil)
	if err != nil {
		return nil, err
	}
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if reply.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %.300s", path, reply.Status, body)
	}
	return body, err
}
