package serve

import (
	"context"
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
