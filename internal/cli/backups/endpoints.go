package backups

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/backupclient"
	"github.com/ringcore/ringcore/internal/cli/base"
	"github.com/ringcore/ringcore/internal/system"
)

// A request may take long. So its node is asked every probeEvery whether it is alive, and has probeTime to answer.
const (
	probeEvery = time.Second
	probeTime  = 2 * time.Second
)

// endpoints sends idempotent requests to one node for as long as that works, and then to the next.
type endpoints struct {
	api      *base.APIClient
	failures atomic.Uint32 // chooses the endpoint
}

// send implements backupclient.Client.Send.
func (e *endpoints) send(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
	for left := len(e.api.Endpoints); ; left-- {
		turn, node, answered := e.failures.Load(), *e.api, false
		node.Endpoints = e.api.Endpoints[turn%uint32(len(e.api.Endpoints)):][:1]
		err := e.watched(ctx, &node, func(ctx context.Context) error {
			if read == nil {
				_, _, err := node.Do(ctx, base.Request(r))
				return err
			}
			return node.Follow(ctx, base.Request(r), func(body io.Reader) error {
				answered = true
				return read(body)
			})
		})
		if err == nil || ctx.Err() != nil {
			return err
		}
		e.failures.CompareAndSwap(turn, turn+1)
		if f, ok := errors.AsType[*base.Failure](err); !ok || f.Code != base.ExitUnreachable || answered || left == 1 {
			return err
		}
	}
}

// watched runs request, and ends it if node hangs while another could take its place.
func (e *endpoints) watched(ctx context.Context, node *base.APIClient, request func(context.Context) error) error {
	if len(e.api.Endpoints) == 1 {
		return request(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	var hangs bool // the watcher's until it ends
	watcher.Go(func() {
		defer cancel()
		for !hangs && system.Sleep(ctx, probeEvery) {
			probe, stop := context.WithTimeout(ctx, probeTime)
			_, _, _ = node.Do(probe, base.Request{Method: http.MethodGet, Path: "/livez"}) // any answer will do
			hangs = errors.Is(probe.Err(), context.DeadlineExceeded)
			stop()
		}
	})
	err := request(ctx)
	cancel()
	if watcher.Wait(); hangs && err != nil {
		return base.Failf(base.ExitUnreachable, "", "no answer from %s within %s", node.Endpoints[0], probeTime)
	}
	return err
}
