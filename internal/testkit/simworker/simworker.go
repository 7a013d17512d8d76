// Package simworker runs package worker on a machine of a simulated cluster.
package simworker

import (
	"context"
	"net/http"
	"strings"

	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// Start starts a worker. Without Endpoints, it reaches all nodes that run. cfg.HTTPClient is ignored.
func Start(c *testcluster.Cluster, cfg worker.Config, methods ...typed.Method) *testcluster.Worker {
	return StartBehind(c, nil, cfg, methods...)
}

// Proxy stands between a worker and the network. next sends a request on.
type Proxy func(r *http.Request, next http.RoundTripper) (*http.Response, error)

// StartBehind is Start for a worker whose requests go through proxy, unless that is nil.
func StartBehind(c *testcluster.Cluster, proxy Proxy, cfg worker.Config, methods ...typed.Method) *testcluster.Worker {
	return c.StartWorker(programOf(proxy, cfg, methods))
}

// StartSupervised is StartBehind for a worker that may end because of functions that hang. It is then started again.
func StartSupervised(c *testcluster.Cluster, proxy Proxy, cfg worker.Config, methods ...typed.Method) *testcluster.Worker {
	program := programOf(proxy, cfg, methods)
	once := program.Run
	program.Run = func(ctx context.Context, p testcluster.WorkerProcess) error {
		for ctx.Err() == nil {
			err := once(ctx, p)
			if err == nil || !strings.Contains(err.Error(), "have them return when their context ends") {
				return err
			}
			p.Logger.Warn("the worker has ended", "err", err)
		}
		return nil
	}
	return c.StartWorker(program)
}

func programOf(proxy Proxy, cfg worker.Config, methods []typed.Method) testcluster.WorkerProgram {
	program := testcluster.WorkerProgram{Name: cfg.Name, Logger: cfg.Logger}
	names, _ := typed.Methods(methods).Remotely().Functions() // worker.Run reports it
	for service, tasks := range names {
		for _, task := range tasks {
			program.Kinds = append(program.Kinds, exchange.Kind{Service: service, Task: task})
			if len(cfg.Queues) > 0 {
				program.Kinds = append(program.Kinds, exchange.Kind{Service: service, Task: task, Queue: cfg.Queues[0]})
			}
		}
	}
	program.Run = func(ctx context.Context, p testcluster.WorkerProcess) error {
		cfg := cfg
		if cfg.TLS != nil {
			p.Transport.TLSClientConfig = cfg.TLS
		}
		if len(cfg.Endpoints) == 0 {
			cfg.Endpoints = p.Endpoints
		}
		cfg.Name = p.Name
		cfg.Logger = p.Logger
		cfg.TLS = nil
		cfg.HTTPClient = &http.Client{Transport: p.Routed}
		if proxy != nil {
			cfg.HTTPClient.Transport = proxied{p.Transport, proxy, p.Routed}
		}
		return worker.Run(ctx, cfg, methods...)
	}
	return program
}

// proxied has the CloseIdleConnections of its Transport.
type proxied struct {
	*http.Transport
	proxy Proxy
	next  http.RoundTripper
}

func (p proxied) RoundTrip(r *http.Request) (*http.Response, error) { return p.proxy(r, p.next) }
