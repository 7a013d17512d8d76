package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/vnodes/vnodetest"
)

var config = ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true}

func TestLimiterIsAVnode(t *testing.T) {
	var commands []ringcore.Call
	for i := range 6 {
		call, err := takeTokens.Call(fmt.Sprint("user", i%2), take{N: 1, Burst: 2, PerSecond: 1})
		if err != nil {
			t.Fatal(err)
		}
		commands = append(commands, call)
	}
	vnodetest.Run(t, service, vnodetest.Inputs{Commands: commands})
}

func TestRefill(t *testing.T) {
	b := bucket{Tokens: 1, At: time.Unix(1e9, 0)}
	for after, want := range map[time.Duration]float64{-time.Second: 1, 0: 1, 2 * time.Second: 7, time.Hour: 20} {
		if got := b.refilled(b.At.Add(after), take{Burst: 20, PerSecond: 3}); got.Tokens != want {
			t.Errorf("%g tokens after %v, want %g", got.Tokens, after, want)
		}
	}
}

// Callers exhaust ten keys while a node joins: each key grants exactly its burst. When a node
// stops, its keys grant no more.
func TestTheFleetGetsTheLimitAndNoMore(t *testing.T) {
	t.Parallel()
	const keys, burst, asked = 10, 20, 30
	const perSecond = 1.0 / 3600 // no refill during the test
	ringcoretest.Simulate(t, 2, config, func(t *testing.T, c *ringcoretest.Cluster) {
		var got [keys]atomic.Int64
		ask := func(nodes []*ringcore.Node, meanwhile func()) {
			var all sync.WaitGroup
			for i := range asked {
				for _, n := range nodes {
					all.Go(func() {
						k := i % keys
						for range keys {
							time.Sleep(50 * time.Millisecond)
							k = (k + 1) % keys
							a, err := takeTokens.Do(t.Context(), n, fmt.Sprint("key", k), take{N: 1, Burst: burst, PerSecond: perSecond})
							switch {
							case err != nil:
								t.Errorf("take: %v", err)
							case a.OK:
								got[k].Add(1)
							case a.RetryIn <= 0 || a.RetryIn > time.Hour:
								t.Errorf("retry in %v", a.RetryIn)
							}
						}
					})
				}
			}
			meanwhile()
			all.Wait()
			for k := range keys {
				if n := got[k].Load(); n != burst {
					t.Errorf("key%d has given %d, want %d", k, n, burst)
				}
			}
		}
		ask(c.Nodes(), func() { c.Join() })
		c.Settle()
		ask(c.Nodes()[1:], func() { c.Stop(c.Node(0)) })
		ask(c.Nodes(), func() {})
		c.Skip(time.Second)
		if a, err := takeTokens.Do(t.Context(), c.Node(0), "key0", take{N: burst, Burst: burst, PerSecond: burst}); !a.OK {
			t.Errorf("an empty bucket has not refilled: %+v, %v", a, err)
		}

		h := handler(c.Node(0), take{N: 1, Burst: 1, PerSecond: perSecond})
		for _, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
			w := httptest.NewRecorder()
			if h.ServeHTTP(w, httptest.NewRequest("POST", "/take/web", nil)); w.Code != want {
				t.Errorf("POST /take/web: %d, want %d", w.Code, want)
			}
		}
	})
}
