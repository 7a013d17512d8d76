package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/vnodes/vnodetest"
)

func TestCounterIsAVnode(t *testing.T) {
	apples, pears := ringcore.Call{Key: []byte("apples")}, ringcore.Call{Key: []byte("pears")}
	vnodetest.Run(t, service(), vnodetest.Inputs{
		Commands: []ringcore.Call{apples, pears, apples, apples},
		Queries:  []ringcore.Call{apples, pears, {Key: []byte("plums")}},
	})
}

// names are the counters that the test counts up: more than there are partitions.
const names = 100

// member is a node with its HTTP server.
type member struct {
	*ringcore.Node
	url string
}

func serve(t *testing.T, n *ringcore.Node) member {
	srv := httptest.NewServer(handler(n))
	t.Cleanup(srv.Close)
	return member{n, srv.URL}
}

// ask sends a request and returns the number that it is answered with; 0 for none.
func ask(method, url string) (int, error) {
	req, err := http.NewRequest(method, url, nil)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	switch text := strings.TrimSpace(string(body)); {
	case err != nil:
		return 0, err
	case resp.StatusCode != http.StatusOK:
		return 0, fmt.Errorf("%s: %s", resp.Status, text)
	case text == "":
		return 0, nil
	default:
		return strconv.Atoi(text)
	}
}

// clerk counts up at one member until it is stopped.
type clerk struct {
	counted [names]int // as acknowledged
	total   atomic.Int64
	err     atomic.Pointer[error] // why it has stopped by itself
	stop    chan struct{}
	done    sync.WaitGroup
}

func work(m member) *clerk {
	c := &clerk{stop: make(chan struct{})}
	c.done.Go(func() {
		for i := 0; ; i = (i + 1) % names {
			select {
			case <-c.stop:
				return
			default:
			}
			if _, err := ask("POST", fmt.Sprint(m.url, "/incr/", i)); err != nil {
				err = fmt.Errorf("count %d up at %s: %w", i, m.Info().Name, err)
				c.err.Store(&err)
				return
			}
			c.counted[i]++
			c.total.Add(1)
		}
	})
	return c
}

func (c *clerk) end() {
	close(c.stop)
	c.done.Wait()
}

// hasWorked waits until every clerk has gone round all counters once more.
func hasWorked(t *testing.T, clerks ...*clerk) {
	t.Helper()
	for _, c := range clerks {
		goal := c.total.Load() + names
		ringcoretest.Eventually(t, "a clerk counts", func() error {
			if n := c.total.Load(); n < goal && c.err.Load() == nil {
				return fmt.Errorf("%d of %d increments", n, goal)
			}
			return nil
		})
	}
}

// A third node joins, stops, returns and leaves while the others count. No increment fails, is
// lost or counts twice.
func TestNoIncrementIsLost(t *testing.T) {
	cluster := ringcoretest.Start(t, 2, ringcore.Config{Services: []ringcore.Service{service()}, WithoutKV: true})
	a, b := serve(t, cluster.Node(0)), serve(t, cluster.Node(1))
	clerks := []*clerk{work(a), work(b)}
	hasWorked(t, clerks...)
	c := cluster.Join()
	visitor := work(serve(t, c))
	hasWorked(t, append(clerks, visitor)...)
	visitor.end()
	cluster.Settle()
	cluster.Stop(c)
	hasWorked(t, clerks...)
	cluster.Leave(cluster.Restart(c))
	hasWorked(t, clerks...)
	for _, w := range clerks {
		w.end()
	}
	clerks = append(clerks, visitor)
	for i := range names {
		want := 0
		for _, w := range clerks {
			want += w.counted[i]
		}
		for _, m := range []member{a, b} {
			if got, err := ask("GET", fmt.Sprint(m.url, "/count/", i)); err != nil || got != want {
				t.Errorf("counter %d is %d at %s, want %d: %v", i, got, m.Info().Name, want, err)
			}
		}
	}
	for _, w := range clerks {
		if err := w.err.Load(); err != nil {
			t.Error(*err)
		}
		t.Logf("%d increments", w.total.Load())
	}
}
