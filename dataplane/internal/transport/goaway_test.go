package transport

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Callers of a node that stops under load know of each request whether it has run.
func TestGoAwayLeavesNoDoubt(t *testing.T) {
	for range 10 {
		simulate(t, func(t *testing.T, w *testNet) {
			var ran, answered atomic.Int64
			var running sync.WaitGroup
			busy := make(chan struct{})
			n := w.serve(ServerConfig{Requests: handlerFunc(func(r *Request) {
				if ran.Add(1) == 200 {
					close(busy)
				}
				running.Go(func() { r.Reply(wire.OK, 7, nil) })
			})})
			peers := w.peers(PeersConfig{})
			for range 16 {
				running.Go(func() {
					codes := make(chan wire.Code, 1)
					for {
						peers.Send("b", wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand}, nil, time.Now().Add(time.Minute), func(f wire.Frame, err error) {
							if e, ok := errors.AsType[*wire.Error](err); ok {
								f.Code = e.Code
							}
							codes <- f.Code
						})
						switch code := <-codes; code {
						case wire.OK:
							answered.Add(1)
						case wire.ShuttingDown:
						case wire.Unavailable:
							return
						default:
							t.Errorf("a request ended with %v", code)
							return
						}
					}
				})
			}
			receive(t, busy)
			_ = n.l.Close()
			n.server.GoAway(20 * time.Second)
			n.stop()
			if running.Wait(); ran.Load() != answered.Load() {
				t.Fatalf("%d requests ran, %d were answered", ran.Load(), answered.Load())
			}
		})
	}
}
