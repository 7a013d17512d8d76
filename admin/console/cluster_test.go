package console_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// needBrowser returns the browser's program. It skips the test outside make browser.
func needBrowser(t *testing.T) string {
	t.Helper()
	return testenv.Program(t, "chromium", "make browser")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startNode starts a node that ends with the test.
func startNode(t *testing.T, cfg ringcore.Config) *ringcore.Node {
	t.Helper()
	if cfg.Addr == "" {
		cfg.Addr = "127.0.0.1:0"
	}
	if cfg.Dir == "" {
		cfg.Dir = testenv.TempDir(t)
	}
	cfg.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	n, err := ringcore.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close %s: %v", cfg.Name, err)
		}
	})
	return n
}

// openNode starts a node and waits until it is ready.
func openNode(t *testing.T, cfg ringcore.Config) *ringcore.Node {
	t.Helper()
	n := startNode(t, cfg)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := n.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return n
}

func url(n *ringcore.Node) string { return "http://" + n.Info().HTTPAddr + "/" }

// ask posts to a node's API.
func ask(t *testing.T, n *ringcore.Node, path, body string) {
	t.Helper()
	res, err := http.Post(url(n)+path, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if text, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %d %s", path, res.StatusCode, text)
	}
}

// load puts and gets keys until the test ends, 40 a second at each node. The key user:7 is hot.
func load(t *testing.T, nodes ...*ringcore.Node) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for i, n := range nodes {
		for j := range 2 {
			callers.Go(func() {
				tick := time.NewTicker(50 * time.Millisecond)
				defer tick.Stop()
				store := n.KV()
				for k := 0; ; k++ {
					select {
					case <-tick.C:
					case <-ctx.Done():
						return
					}
					key := fmt.Appendf(nil, "user:%d", (k*7919+i*100+j)%200)
					if k%2 == 0 {
						key = []byte("user:7")
					}
					if k%3 == 0 {
						_ = store.Put(ctx, "default", key, make([]byte, 200+k%400), kv.Options{})
					} else {
						_, _ = store.Get(ctx, "default", key, kv.Options{})
					}
				}
			})
		}
	}
	t.Cleanup(func() { cancel(); callers.Wait() })
}

// fillStore writes n records of size bytes, each until it is written: the cluster is young.
func fillStore(t *testing.T, node *ringcore.Node, n, size int) {
	t.Helper()
	var callers sync.WaitGroup
	for w := range 16 {
		callers.Go(func() {
			for i := w; i < n && t.Context().Err() == nil; {
				if node.KV().Put(t.Context(), "default", fmt.Appendf(nil, "user:%d", i), make([]byte, size), kv.Options{Timeout: 30 * time.Second}) == nil {
					i += 16
				}
			}
		})
	}
	callers.Wait()
}

// settle waits until the cluster is healthy and nothing moves.
func settle(t *testing.T, n *ringcore.Node) {
	t.Helper()
	deadline := time.Now().Add(10 * time.Minute)
	for now := range time.Tick(200 * time.Millisecond) {
		s, err := n.Admin().Status(t.Context())
		if s.Assess(); err == nil && s.Healthy && s.Moving.Active+s.Moving.Waiting == 0 {
			return
		}
		if now.After(deadline) {
			t.Fatalf("not settled: %v, %v", s.Reasons, err)
		}
	}
}

// patient are the options of requests that must succeed on a busy machine.
var patient = kv.Options{Timeout: time.Minute}

func put(t *testing.T, n *ringcore.Node, bucket, key, value string) {
	t.Helper()
	must(t, n.KV().Put(t.Context(), bucket, []byte(key), []byte(value), patient))
}

// stored checks that want is a key's only value.
func stored(t *testing.T, n *ringcore.Node, bucket, key, want string) kv.Object {
	t.Helper()
	obj, err := n.KV().Get(t.Context(), bucket, []byte(key), patient)
	if err != nil || string(obj.Value) != want || len(obj.Siblings) > 0 {
		t.Errorf("%s/%q is %q with %d siblings, %v; want %q", bucket, key, obj.Value, len(obj.Siblings), err, want)
	}
	return obj
}

// putSiblings gives a key of the bucket carts several values.
func putSiblings(t *testing.T, n *ringcore.Node, key string, values ...string) {
	t.Helper()
	_, err := n.SetBucket(t.Context(), "carts", ringcore.BucketChange{Siblings: new(true)})
	must(t, err)
	for _, v := range values {
		put(t, n, "carts", key, v)
	}
}

// failWrites makes writes to the bucket carts that need every replica, for a cluster that lacks a node.
func failWrites(t *testing.T, n *ringcore.Node, count int) {
	var writers sync.WaitGroup
	for i := range count {
		writers.Go(func() {
			_ = n.KV().Put(t.Context(), "carts", fmt.Appendf(nil, "cart:%d", 100+i), nil, kv.Options{PW: ringcore.All, Timeout: time.Second})
		})
	}
	writers.Wait()
}
