// Command limits is make bench NAME=limits. It measures tasks under a typed.Limit as their provider sees them. The
// provider is an HTTP server in this process, and each row starts five nodes of this binary.
//
// It exits with 1 if a goal is missed, and with 2 if it cannot measure.
package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
	"github.com/ringcore/ringcore/typed"
)

const (
	nodes  = 5
	length = 20 * time.Second

	eachKey = 50 // tasks
)

var backlog = flag.Int("backlog", 100_000, "tasks of the dead tenant")

func main() {
	local.Main(cli.Program{Config: ringcore.Config{Services: []ringcore.Service{service}}}, nodes, []local.Row{
		{Name: "rate", Measure: measureRate},
		{Name: "tenants", Measure: measureTenants},
		{Name: "short", Measure: measureShort(1)},
		{Name: "short-groups", Measure: measureShort(shortTasks)},
	})
}

// startMany starts tasks on many keys.
func startMany(c *local.Cluster, start typed.Command[order, none], url string, tasks int) error {
	for key := range tasks / eachKey {
		if _, err := start.Do(context.Background(), typed.Client(c.Client), fmt.Sprint(key), order{url, eachKey}); err != nil {
			return err
		}
	}
	return nil
}

func measureRate(c *local.Cluster) ([]local.Figure, error) {
	var calls atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	defer provider.Close()
	if err := startMany(c, startSMS, provider.URL, 5000); err != nil {
		return nil, err
	}
	time.Sleep(2 * time.Second) // the keeper of the limit has begun by then
	began := time.Now()
	calls.Store(0)
	time.Sleep(length)
	rate := float64(calls.Load()) / time.Since(began).Seconds()
	return []local.Figure{local.AtLeast("calls a second", rate, 95), local.AtMost("calls a second", rate, sms.Limit.PerSecond)}, nil
}

// measureTenants starts tasks of a healthy tenant, on the keys that have a dead tenant's backlog.
func measureTenants(c *local.Cluster) ([]local.Figure, error) {
	ctx, cancel := context.WithCancel(context.Background())
	dead := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-ctx.Done() }))
	defer dead.Close()
	defer cancel()
	var arrivals sync.Map // by the path
	healthy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { arrivals.LoadOrStore(r.URL.Path, time.Now()) }))
	defer healthy.Close()
	if err := startMany(c, startHooks, dead.URL, *backlog); err != nil {
		return nil, err
	}
	var longest time.Duration
	for key, end := 0, time.Now().Add(length); time.Now().Before(end); key++ {
		began := time.Now()
		if _, err := startHooks.Do(ctx, typed.Client(c.Client), fmt.Sprint(key), order{healthy.URL, 1}); err != nil {
			return nil, err
		}
		err := local.Eventually("the healthy tenant's call", func() error {
			arrived, ok := arrivals.Load(fmt.Sprint("/", key))
			if !ok {
				return fmt.Errorf("none for key %d", key)
			}
			longest = max(longest, arrived.(time.Time).Sub(began))
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return []local.Figure{local.AtMost("the healthy tenant's longest wait, ms", 1000*longest.Seconds(), 1000)}, nil
}
