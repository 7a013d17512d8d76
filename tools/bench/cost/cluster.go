//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/metrics"
	"syscall"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/internal/testkit/units"
)

// usage is what nodes have done since their start.
type usage struct {
	CPU               time.Duration
	Adds, Allocations int64
}

// serve is a node. It ends with the program that has started it.
func serve() {
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // any end of the pipe counts
		os.Exit(0)
	}()
	cli.Program{
		Config:  ringcore.Config{Services: units.Services()},
		Handler: func(*ringcore.Node) http.Handler { return http.HandlerFunc(reportUsage) },
	}.Main()
}

func reportUsage(w http.ResponseWriter, _ *http.Request) {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}, {Name: "/gc/heap/tiny/allocs:objects"}}
	metrics.Read(heap)
	_ = json.NewEncoder(w).Encode(usage{ // the caller notices a failure
		CPU:         time.Duration(r.Utime.Nano() + r.Stime.Nano()),
		Adds:        units.Adds.Load(),
		Allocations: int64(heap[0].Value.Uint64() + heap[1].Value.Uint64()),
	})
}

// The ports of the first node. Those of each further one are ten higher.
const (
	dataPort  = 17400
	adminPort = dataPort + 2
	usagePort = dataPort + 4
)

const nodeCount = 3

func addr(node, port int) string { return fmt.Sprint("127.0.0.1:", port+10*node) }

type cluster struct {
	dir    string
	nodes  []*launch.Process
	driver units.Driver
}

func (c *cluster) start() (err error) {
	c.driver.Web = &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	if c.dir, err = os.MkdirTemp("", "cost"); err != nil {
		return err
	}
	for i := range nodeCount {
		if err := c.startNode(i); err != nil {
			return err
		}
	}
	if err := eventually("a settled cluster", c.settled); err != nil {
		return err
	}
	c.driver.Client, err = client.Open(context.Background(), client.Config{Addrs: []string{addr(0, dataPort)}, Timeout: 20 * time.Second})
	return err
}

func (c *cluster) startNode(i int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	name := fmt.Sprint("n", i+1)
	cmd := exec.Command(self, "start", "--name", name, "--data-dir", filepath.Join(c.dir, name), "--addr", addr(i, dataPort), "--log-level", "error")
	if i > 0 {
		cmd.Args = append(cmd.Args, "--join", addr(0, dataPort))
	}
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	node, err := launch.Start(cmd, launch.Options{Log: &launch.Log{Echo: true}})
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, node)
	c.driver.URLs = append(c.driver.URLs, "http://"+addr(i, adminPort))
	return node.AwaitReadyWithin(time.Minute)
}

func (c *cluster) settled() error {
	var s struct {
		Healthy   bool
		Members   []struct{}
		Moving    struct{ Active, Waiting int }
		Transfers struct{ Change any }
	}
	if err := c.get(addr(0, adminPort)+"/v1/cluster/status", &s); err != nil {
		return err
	}
	moving := s.Moving.Active+s.Moving.Waiting > 0 || s.Transfers.Change != nil
	if !s.Healthy || len(s.Members) != nodeCount || moving {
		return fmt.Errorf("%+v", s)
	}
	return nil
}

func (c *cluster) stop() error {
	for _, node := range c.nodes {
		node.Kill()
	}
	return os.RemoveAll(c.dir)
}

func (c *cluster) used() (sum usage, _ error) {
	for i := range c.nodes {
		var u usage
		if err := c.get(addr(i, usagePort), &u); err != nil {
			return usage{}, err
		}
		sum = usage{sum.CPU + u.CPU, sum.Adds + u.Adds, sum.Allocations + u.Allocations}
	}
	return sum, nil
}

func (c *cluster) get(hostAndPath string, into any) error {
	reply, err := c.driver.Web.Get("http://" + hostAndPath)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("%s: %.300s", reply.Status, body))
	}
	return json.Unmarshal(body, into)
}

func eventually(what string, ok func() error) error {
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
