package serve

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestBothHTTPPortsServeDuringTheShutdownDelay(t *testing.T) {
	testenv.Long(t)
	var opened *ringcore.Node
	a := &app{&base.App{Program: base.Program{Handler: func(n *ringcore.Node) http.Handler {
		opened = n
		return http.NotFoundHandler()
	}}}}
	cfg := ringcore.Config{
		Dir: t.TempDir(), Name: "n1", Addr: "127.0.0.1:0", Partitions: 8, OneMachine: true,
		ShutdownDelay: time.Hour, Logger: slog.New(slog.DiscardHandler),
	}
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	serving := make(chan ready, 1)
	var served sync.WaitGroup
	defer served.Wait()
	served.Go(func() {
		defer close(serving)
		if _, err := a.serve(ctx, Node{Config: cfg}, func(r ready) { serving <- r }); err != nil {
			t.Error(err)
		}
	})
	r, ok := <-serving
	if !ok {
		return
	}
	defer (*node.Handle)(opened).Node().Close() // ends the delay

	get := func(url string) *http.Response {
		res, err := http.Get("http://" + url)
		noError(t, err)
		noError(t, res.Body.Close())
		return res
	}
	if get(r.listen).Close {
		t.Error("a connection is closed before the signal")
	}
	signal()
	for began := time.Now(); !get(r.HTTPAddr + "/livez").Close; {
		if time.Since(began) > time.Minute {
			t.Fatal("the node's port keeps its connections")
		}
	}
	for range 20 {
		if res := get(r.HTTPAddr + "/readyz"); res.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("/readyz answers %s", res.Status)
		}
		if !get(r.listen).Close {
			t.Fatal("the end users' port keeps its connections")
		}
	}
}

func TestStopEndsTheSubscriptionsOfTheProgramsHandler(t *testing.T) {
	testenv.Long(t)
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	a := &app{&base.App{Program: base.Program{Handler: func(n *ringcore.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			watcher, err := n.KV().Watch(r.Context(), "b", nil, "")
			signal()
			if err == nil {
				_, err = watcher.Next(r.Context())
			}
			if errors.Is(err, ringcore.ErrClosed) {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
	}}}}
	cfg := ringcore.Config{Dir: t.TempDir(), Name: "n1", Addr: "127.0.0.1:0", Partitions: 8, OneMachine: true, Logger: slog.New(slog.DiscardHandler)}
	var visitor sync.WaitGroup
	var res *http.Response
	var cutOff error
	_, err := a.serve(ctx, Node{Config: cfg, alone: true}, func(r ready) {
		visitor.Go(func() { res, cutOff = http.Get("http://" + r.listen) })
	})
	visitor.Wait()
	noError(t, errors.Join(err, cutOff))
	defer res.Body.Close()
	if res.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("the handler has answered %s", res.Status)
	}
}
