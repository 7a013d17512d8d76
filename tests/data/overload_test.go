package data

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// gated is a vnode whose commands on the key "stuck" do not end before until is closed.
type gated struct {
	until chan struct{}
	begun *atomic.Bool
}

func (g gated) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if string(tx.Key()) == "stuck" {
		g.begun.Store(true)
		<-g.until
	}
	tx.Put(tx.Key(), cmd)
	return nil, nil
}

func (gated) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	value, _ := tx.Get(tx.Key())
	return value, nil
}

func (gated) Cover(tx *vnodes.Tx, _ []byte, emit func(vnodes.Item) error) (err error) {
	tx.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		err = emit(vnodes.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted()})
		return err == nil
	})
	return err
}

// startGated starts two nodes with a gated service.
func startGated(tb testing.TB, c *cluster) (g gated, free func()) {
	g = gated{until: make(chan struct{}), begun: new(atomic.Bool)}
	for range 2 {
		c.Join(func(s *testcluster.Spec) { s.Replicas, s.Services = 1, service(1, g) })
	}
	c.Settle()
	free = sync.OnceFunc(func() { close(g.until) })
	tb.Cleanup(free) // before the nodes close
	return g, free
}

var stuckCall = wire.Call{Key: []byte("stuck")}

// storm starts a thousand callers of the stuck key, and returns once a thousand calls were refused for overload.
// The result stops them, and fails the test if any had another answer than that or a timeout.
func storm(t *testing.T, c *cluster) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	var refused atomic.Int64
	stop = func() { cancel(); callers.Wait() }
	t.Cleanup(stop)
	for i := range 1000 {
		n := c.Node(i % 2)
		callers.Go(func() {
			const backoff = 250 * time.Millisecond
			for time.Sleep(testenv.Below(t, backoff)); ctx.Err() == nil; time.Sleep(backoff) {
				one, cancel := context.WithTimeout(ctx, 2*time.Second)
				_, err := n.Command(one, "s", stuckCall)
				cancel()
				late := errors.Is(err, &wire.Error{Code: wire.Deadline}) || errors.Is(err, context.DeadlineExceeded)
				switch {
				case errors.Is(err, client.ErrOverload):
					refused.Add(1)
				case ctx.Err() == nil && !errors.Is(err, client.ErrMaybe) && !late:
					t.Errorf("a caller of the stuck vnode is answered %v", err)
					return
				}
			}
		})
	}
	await(t, "callers are refused", func() (any, bool) { return refused.Load(), refused.Load() >= 1000 })
	return stop
}

// otherKeys returns 100 keys outside the stuck key's partition.
func otherKeys(n *node.Node) (keys [][]byte) {
	for i := 0; len(keys) < 100; i++ {
		if key := fmt.Append(nil, i); n.Locate("", key) != n.Locate("", stuckCall.Key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// The callers of a stuck vnode are refused, while all others are served, coverage queries too.
func TestStuckVnodeIsNobodyElsesBusiness(t *testing.T) {
	simulate(t, 0, node.Config{}, func(t *testing.T, c *cluster) {
		g, free := startGated(t, c)
		stop := storm(t, c)
		for i, key := range otherKeys(c.Node(0)) {
			began := time.Now()
			_, err := c.Node(i%2).Command(t.Context(), "s", wire.Call{Key: key, Body: []byte("v")})
			noError(t, err)
			if got, err := c.Node(i%2).Query(t.Context(), "s", wire.Call{Key: key}); string(got) != "v" || time.Since(began) > 10*time.Millisecond {
				t.Errorf("get %s after %v: %q, %v", key, time.Since(began), got, err)
			}
		}
		items := 0
		res, err := c.Node(0).Cover(t.Context(), "s", nil, dataplane.CoverOptions{}, func(dataplane.CoverItem) error { items++; return nil })
		if err != nil || !res.Complete || items != 100 {
			t.Errorf("coverage beside the stuck vnode: %+v, %d items, %v", res, items, err)
		}
		stop()
		if !g.begun.Load() {
			t.Error("the vnode has never been stuck")
		}
		free()
		time.Sleep(time.Second)
		_, err = c.Node(1).Command(t.Context(), "s", stuckCall)
		noError(t, err)
	})
}

// A node with too many coverage queries under way says so in HTTP and RESP.
func TestDoorsTellOverload(t *testing.T) {
	simulate(t, 1, node.Config{Replicas: 1}, func(t *testing.T, c *cluster) {
		n := c.Node(0)
		c.Put("key", "value")
		var listings sync.WaitGroup
		defer listings.Wait()
		for range 64 {
			listings.Go(func() {
				if _, err := n.KV().Keys(t.Context(), "default", kv.Options{}, func(*kv.Entry) error { time.Sleep(time.Second); return nil }); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		header, body := web(t, c, n, http.StatusServiceUnavailable, "GET", "/v1/kv/default?list=keys", "")
		if header.Get("Retry-After") == "" || !strings.Contains(body, `"overload"`) {
			t.Errorf("HTTP: %v, %s", header, body)
		}
		c.RESP(n).Want("-TRYAGAIN", "keys", "*")
	})
}

// A queued command keeps its key and body when its caller gives up and reuses their memory.
func TestCommandOutlivesItsCaller(t *testing.T) {
	simulate(t, 0, node.Config{}, func(t *testing.T, c *cluster) {
		_, free := startGated(t, c)
		p := c.Node(0).Locate("", stuckCall.Key)
		n := replicas(c, p)[0] // a command for another node is copied in any case
		go func() { _, _ = n.Command(t.Context(), "s", stuckCall) }()
		time.Sleep(100 * time.Millisecond)
		call := wire.Call{Key: keyIn(n, "", p), Body: []byte("old")}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		if _, err := n.Command(ctx, "s", call); err == nil {
			t.Fatal("the vnode is not stuck")
		}
		clear(call.Key)
		clear(call.Body)
		free()
		time.Sleep(100 * time.Millisecond)
		if got, err := n.Query(t.Context(), "s", wire.Call{Key: keyIn(n, "", p)}); string(got) != "old" {
			t.Errorf("the command has left %q, %v", got, err)
		}
	})
}
