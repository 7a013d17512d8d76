//go:build linux && (amd64 || arm64)

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/typed"
)

// A node's ports, as offsets from its first.
const dataPort, adminPort, usagePort = 0, 2, 4

const patience = 5 * time.Minute

var (
	dir string
	web = &http.Client{Timeout: time.Minute}

	processesMu sync.Mutex
	processes   []*launch.Process
)

type cluster struct {
	port, services int
	nodes          map[int]*launch.Process // those that run
	ended          usage                   // of the processes that have stopped
	client         *client.Client
	caller         typed.Caller
}

func startCluster(port, services int) *cluster {
	c := &cluster{port: port, services: services, nodes: make(map[int]*launch.Process)}
	for i := range 3 {
		c.startNode(i)
	}
	c.settle()
	var err error
	c.client, err = client.Open(ctx, client.Config{Addrs: []string{c.addr(0, dataPort)}, Timeout: time.Minute})
	must("client", err)
	c.caller = typed.Client(c.client)
	return c
}

func (c *cluster) addr(node, offset int) string {
	return fmt.Sprint("127.0.0.1:", c.port+10*node+offset)
}

func (c *cluster) url(node, offset int, path string) string {
	return "http://" + c.addr(node, offset) + path
}

func (c *cluster) startNode(i int) {
	self, err := os.Executable()
	must("own binary", err)
	name := fmt.Sprint("n", i+1)
	data := filepath.Join(dir, strconv.Itoa(c.port), name)
	cmd := exec.Command(self, "start", "--name", name, "--data-dir", data, "--addr", c.addr(i, dataPort), "--log-level", "error")
	if i == 0 {
		cmd.Args = append(cmd.Args, "--partitions", strconv.Itoa(*partitions))
	} else {
		cmd.Args = append(cmd.Args, "--join", c.addr(0, dataPort))
	}
	cmd.Env = append(os.Environ(), fmt.Sprint(servicesVariable, "=", c.services))
	_, err = cmd.StdinPipe()
	must("pipe", err)
	node, err := launch.Start(cmd, launch.Options{Log: &launch.Log{Echo: true}})
	must("start", err)
	processesMu.Lock()
	processes = append(processes, node)
	processesMu.Unlock()
	c.nodes[i] = node
	must(name, node.AwaitReadyWithin(patience))
}

func (c *cluster) stopNode(i int) {
	node := c.nodes[i]
	must("stop", node.Stop(syscall.SIGTERM))
	c.ended = c.ended.plus(usageOf(node.Cmd.ProcessState.SysUsage().(*syscall.Rusage)))
	delete(c.nodes, i)
}

func (c *cluster) stop() {
	must("close the client", c.client.Close())
	for i := range c.nodes {
		c.stopNode(i)
	}
}

// settle waits until all nodes are ready and healthy, and nothing moves.
func (c *cluster) settle() {
	for i := range c.nodes {
		eventually("a ready node", func() error { return get(c.url(i, adminPort, "/readyz"), nil) })
	}
	eventually("a settled cluster", func() error {
		var s struct {
			Healthy   bool
			Members   []struct{}
			Moving    struct{ Active, Waiting int }
			Transfers struct{ Change any }
		}
		if err := get(c.url(0, adminPort, "/v1/cluster/status"), &s); err != nil {
			return err
		}
		if !s.Healthy || len(s.Members) != len(c.nodes) || s.Moving.Active+s.Moving.Waiting > 0 || s.Transfers.Change != nil {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func (c *cluster) used() usage {
	sum := c.ended
	for i := range c.nodes {
		var u usage
		must("usage", get(c.url(i, usagePort, "/usage"), &u))
		sum = sum.plus(u)
	}
	return sum
}

// get decodes the JSON at url into a value, unless that is nil.
func get(url string, into any) error {
	reply, err := web.Get(url)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("%s: %.300s", reply.Status, body))
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(body, into)
}

func eventually(what string, ok func() error) {
	err := ok()
	for began := time.Now(); err != nil && time.Since(began) < patience; err = ok() {
		time.Sleep(time.Second)
	}
	must(what, err)
}

func must(what string, err error) {
	if err != nil {
		end(2, fmt.Sprintf("FAILED: %s: %v\n", what, err))
	}
}

func end(exit int, text string) {
	processesMu.Lock() // for good: the first cause counts
	fmt.Print(text)
	for _, p := range processes {
		p.Kill()
	}
	if err := os.RemoveAll(dir); err != nil {
		fmt.Println(err)
	}
	os.Exit(exit)
}
