package backups

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// A request may take long. So its node is asked every probeEvery whether it is alive, and has probeTime to answer.
const (
	probeEvery = time.Second
	probeTime  = 2 * time.Second
)

// learnEvery is how often a command that follows the cluster asks for its members: it may outlast them all.
const learnEvery = time.Minute

// endpoints sends idempotent requests to one node for as long as that works, and then to the next.
type endpoints struct {
	api      *base.APIClient
	failures atomic.Uint32 // chooses the endpoint

	learned atomic.Pointer[learned] // nil before the first answer
}

// learned is the endpoints of api, and those of the members at some time.
type learned struct {
	all []string
	at  time.Time
}

func (e *endpoints) all() []string {
	if l := e.learned.Load(); l != nil {
		return l.all
	}
	return e.api.Endpoints
}

// learn asks node, which has just answered, for the members, if that is due.
func (e *endpoints) learn(ctx context.Context, node base.APIClient) {
	last := e.learned.Load()
	if !e.api.KnowsAll || last != nil && time.Since(last.at) < learnEvery {
		return
	}
	if !e.learned.CompareAndSwap(last, &learned{all: e.all(), at: time.Now()}) || last == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	if node.KnowAll(ctx) != nil {
		return
	}
	added := slices.DeleteFunc(node.Endpoints, func(s string) bool { return slices.Contains(e.api.Endpoints, s) })
	slices.Sort(added)
	e.learned.Store(&learned{all: slices.Concat(e.api.Endpoints, added), at: time.Now()})
}

// send implements backupclient.Client.Send.
func (e *endpoints) send(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
	all := e.all()
	for left := len(all); ; left-- {
		failures := e.failures.Load()
		node := *e.api
		answered := false
		node.Endpoints = []string{all[failures%uint32(len(all))]}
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
		if err == nil {
			e.learn(ctx, node)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		e.failures.CompareAndSwap(failures, failures+1)
		if f, ok := errors.AsType[*base.Failure](err); !ok || f.Code != base.ExitUnreachable || answered || left == 1 {
			return err
		}
	}
}

// watched runs request, and ends it if node hangs while another could take its place.
func (e *endpoints) watched(ctx context.Context, node *base.APIClient, request func(context.Context) error) error {
	if len(e.all()) == 1 {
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
	watcher.Wait()
	if hangs && err != nil {
		return base.Failf(base.ExitUnreachable, "", "no answer from %s within %s", node.Endpoints[0], probeTime)
	}
	return err
}
