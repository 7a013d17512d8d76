//go:build linux

package main

import (
	"encoding/json"
	"net/http"
	"runtime/metrics"
	"syscall"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/units"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
)

// usage is what nodes have done since their start.
type usage struct {
	CPU               time.Duration
	Adds, Allocations int64
}

var node = cli.Program{
	Config:  ringcore.Config{Services: units.Services()},
	Handler: func(*ringcore.Node) http.Handler { return http.HandlerFunc(reportUsage) },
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

const nodeCount = 3

type cluster struct {
	local.Cluster
	driver units.Driver
}

func (c *cluster) setUp() error {
	if err := c.Start(nodeCount, client.Config{Timeout: 20 * time.Second}); err != nil {
		return err
	}
	c.driver.Client = c.Client
	c.driver.Web = c.Web
	for i := range nodeCount {
		c.driver.URLs = append(c.driver.URLs, local.AdminURL(c.First+i))
	}
	return nil
}

func (c *cluster) used() (sum usage, _ error) {
	for i := range nodeCount {
		var u usage
		if err := c.GetJSON(local.HandlerURL(c.First+i), &u); err != nil {
			return usage{}, err
		}
		sum = usage{sum.CPU + u.CPU, sum.Adds + u.Adds, sum.Allocations + u.Allocations}
	}
	return sum, nil
}
