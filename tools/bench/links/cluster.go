//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/launch"
)

// system is Ringcore or etcd. Both serve HTTP on httpPort.
type system interface {
	arguments(place int) []string
	// ready fails until a server serves, and has caught up.
	ready(ctx context.Context, place int) error
	// connect fails until the cluster is at rest.
	connect(ctx context.Context) error
	disconnect()
	put(ctx context.Context, key string, value []byte) error
	// drain has the other servers lead.
	drain(ctx context.Context, place int) error
	// elections counts those that were won at some places.
	elections(ctx context.Context, at ...int) (int, error)
}

const (
	peerPort = 7400
	httpPort = 7402
)

type cluster struct {
	system
	net       network
	dir, logs string
	servers   [places]*launch.Process
}

// open starts the far server last, so that a near one leads.
func (c *cluster) open(ctx context.Context) error {
	if err := errors.Join(c.start(0), c.start(1)); err != nil {
		return err
	}
	if err := until(ctx, func() error { return c.ready(ctx, 1) }); err != nil {
		return err
	}
	if err := c.start(far); err != nil {
		return err
	}
	return until(ctx, func() error { return c.connect(ctx) })
}

func (c *cluster) start(place int) (err error) {
	server := fmt.Sprint("n", place+1)
	cmd := exec.Command(*program, append(c.arguments(place), "--name", server, "--data-dir", c.dir+"/"+server)...)
	cmd.Env = []string{} // no proxy, and no settings
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.servers[place], err = launch.Start(cmd, launch.Options{
		Log:   &launch.Log{Path: c.logs + "-" + server + ".log"},
		Spawn: func(cmd *exec.Cmd) error { return c.net.spaces[place].do(cmd.Start) },
	})
	return err
}

func (c *cluster) stop(place int, signal os.Signal) {
	if server := c.servers[place]; server != nil {
		_ = server.Stop(signal) // reports the signal
	}
	c.servers[place] = nil
}

func (c *cluster) close() {
	c.disconnect()
	web.CloseIdleConnections()
	for place := range places {
		c.stop(place, os.Kill)
	}
}

// until repeats try until it succeeds, for up to five minutes.
func until(ctx context.Context, try func() error) error {
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := try()
		if err == nil || ctx.Err() != nil || time.Since(began) > 5*time.Minute {
			return err
		}
	}
}

var web = &http.Client{Transport: new(http.Transport), Timeout: time.Minute}

// ask returns the body of a successful HTTP request.
func ask(ctx context.Context, method string, place int, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address(place, httpPort)+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := web.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", request.URL, response.Status, body)
	}
	return body, err
}

// metric reads a metric that has no labels.
func metric(ctx context.Context, place int, name string) (int, error) {
	page, err := ask(ctx, http.MethodGet, place, "/metrics")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(page)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			return strconv.Atoi(strings.TrimSpace(value))
		}
	}
	return 0, fmt.Errorf("there is no metric %s", name)
}
