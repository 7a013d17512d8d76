// Package local runs a benchmark's own binary as a cluster, on fixed ports of loopback and with default settings.
//
// Benchmarks copy it into checkouts of older releases, so it uses only their public API, and package launch.
package local

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/launch"
)

// The ports of the first node. Those of each further one are ten higher.
const (
	dataPort    = 17400
	adminPort   = dataPort + 2
	handlerPort = dataPort + 4
)

func addr(node, port int) string { return fmt.Sprint("127.0.0.1:", port+10*node) }

// AdminURL is where a node has its HTTP API. Nodes are numbered from 0.
func AdminURL(node int) string { return "http://" + addr(node, adminPort) }

// HandlerURL is where a node serves its program's Handler.
func HandlerURL(node int) string { return "http://" + addr(node, handlerPort) }

// IsNode reports whether a Cluster has started this process, which must then call Serve.
func IsNode() bool { return len(os.Args) > 1 && os.Args[1] == "start" }

// Serve runs a node. It ends with the process that has started it.
func Serve(p cli.Program) {
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // any end of the pipe counts
		os.Exit(0)
	}()
	p.Main()
}

// Cluster is the nodes' processes, and clients for them.
type Cluster struct {
	Program string // of the nodes; this process's own if empty
	First   int    // the number of its first node, so that several clusters can run at once

	Client *client.Client
	Web    *http.Client

	dir   string
	nodes []*launch.Process
}

// Start starts the nodes, and waits until their partitions have settled. Call Stop even if it fails.
func (c *Cluster) Start(nodes int, cfg client.Config) (err error) {
	c.Web = &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	if c.dir, err = os.MkdirTemp("", "bench"); err != nil {
		return err
	}
	for i := range nodes {
		if err := c.startNode(c.First + i); err != nil {
			return err
		}
	}
	if err := Eventually("a settled cluster", c.settled); err != nil {
		return err
	}
	cfg.Addrs = []string{addr(c.First, dataPort)}
	c.Client, err = client.Open(context.Background(), cfg)
	return err
}

func (c *Cluster) startNode(i int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	name := fmt.Sprint("n", i+1)
	cmd := exec.Command(cmp.Or(c.Program, self), "start", "--name", name, "--data-dir", filepath.Join(c.dir, name), "--addr", addr(i, dataPort), "--log-level", "error")
	if i > c.First {
		cmd.Args = append(cmd.Args, "--join", addr(c.First, dataPort))
	}
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	node, err := launch.Start(cmd, launch.Options{Log: &launch.Log{Echo: true}})
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, node)
	return node.AwaitReadyWithin(time.Minute)
}

func (c *Cluster) settled() error {
	var s struct {
		Healthy   bool
		Members   []struct{}
		Moving    struct{ Active, Waiting int }
		Transfers struct{ Change any }
	}
	if err := c.GetJSON(AdminURL(c.First)+"/v1/cluster/status", &s); err != nil {
		return err
	}
	moving := s.Moving.Active+s.Moving.Waiting > 0 || s.Transfers.Change != nil
	if !s.Healthy || len(s.Members) != len(c.nodes) || moving {
		return fmt.Errorf("%+v", s)
	}
	return nil
}

// Stop kills the nodes, and removes their data.
func (c *Cluster) Stop() (err error) {
	if c.Client != nil {
		err = c.Client.Close()
	}
	for _, node := range c.nodes {
		node.Kill()
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// Get returns the body of a reply with status 200.
func (c *Cluster) Get(url string) ([]byte, error) {
	reply, err := c.Web.Get(url)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK {
		return nil, errors.Join(err, fmt.Errorf("%s: %.300s", reply.Status, body))
	}
	return body, nil
}

// GetJSON decodes what Get returns.
func (c *Cluster) GetJSON(url string, into any) error {
	body, err := c.Get(url)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// Eventually calls ok until it succeeds, for up to a minute.
func Eventually(what string, ok func() error) error {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		err := ok()
		if err == nil {
			return nil
		}
		if time.Since(began) > time.Minute {
			return fmt.Errorf("waited a minute for %s: %w", what, err)
		}
	}
}
