package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/vnodes/vnodetest"
)

var config = ringcore.Config{Services: services, WithoutKV: true, Storage: "memory"}

func must1[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestCacheIsAVnode(t *testing.T) {
	none := struct{}{}
	vnodetest.Run(t, services[0], vnodetest.Inputs{
		Commands: []ringcore.Call{
			must1(setKey.Call("a", set{"1", 1})), must1(setKey.Call("b", set{"2", -1})),
			must1(setKey.Call("a", set{"3", -1})), must1(dropKey.Call("b", none)),
		},
		Queries: []ringcore.Call{must1(getKey.Call("a", none)), must1(getKey.Call("b", none))},
	})
}

// While a node is down what it held is missed, never wrong and never an error; what is set
// meanwhile is there. Another node joins and takes keys over. All expires in its time.
func TestANodeThatGoesIsAMiss(t *testing.T) {
	t.Parallel()
	const keys = 20
	ringcoretest.Simulate(t, 3, config, func(t *testing.T, c *ringcoretest.Cluster) {
		put := func(from, to int, generation string) {
			t.Helper()
			for i := from; i < to; i++ {
				if _, err := setKey.Do(t.Context(), c.Node(i%2), fmt.Sprint("key", i), set{fmt.Sprint(generation, i), 60}); err != nil {
					t.Fatal(err)
				}
			}
		}
		hits := func(from, to int, generation string) (n int) {
			t.Helper()
			for i := from; i < to; i++ {
				v, err := get(t.Context(), c.Node(i%2), fmt.Sprint("key", i))
				if want := fmt.Sprint(generation, i); err != nil || v != "" && v != want {
					t.Errorf("key%d is %q, want %q or a miss: %v", i, v, want, err)
				}
				if v != "" {
					n++
				}
			}
			return n
		}
		// A miss is right while the nodes agree on who stands in.
		allHit := func(to int, generation string) {
			t.Helper()
			ringcoretest.Eventually(t, "all "+generation+" ones are hits", func() error {
				if n := hits(0, to, generation); n != to {
					return fmt.Errorf("%d hits of %d", n, to)
				}
				return nil
			})
		}
		put(0, keys, "old")
		allHit(keys, "old")
		c.Stop(c.Node(2))
		put(0, keys/2, "new")
		allHit(keys/2, "new")
		if n := hits(keys/2, keys, "old"); n == keys/2 {
			t.Errorf("%d hits of %d, some of them on the node that is down", n, keys/2)
		}
		c.Join()
		allHit(keys/2, "new")
		c.Skip(61 * time.Second)
		if n := hits(0, keys/2, "no"); n > 0 {
			t.Errorf("%d hits of what has expired", n)
		}
		overHTTP(t, c)
	})
}

// get returns the value of key, or "" for a miss: what is not there, and what cannot be reached at once.
func get(ctx context.Context, n *ringcore.Node, key string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	v, err := getKey.Do(ctx, n, key, struct{}{})
	if errors.Is(err, ringcore.ErrNotFound) || errors.Is(err, ringcore.ErrUnavailable) || errors.Is(err, ringcore.ErrDeadline) {
		return "", nil
	}
	return v, err
}

func overHTTP(t *testing.T, c *ringcoretest.Cluster) {
	for _, call := range [][3]string{{"set", `{"value":"hello","seconds":60}`, `{}`}, {"get", ``, `"hello"`}} {
		url := "http://" + c.Node(0).Info().HTTPAddr + "/v1/services/cache/" + call[0] + "/web"
		res := must1(c.HTTPClient().Post(url, "application/json", strings.NewReader(call[1])))
		body := must1(io.ReadAll(res.Body))
		if err := res.Body.Close(); err != nil || strings.TrimSpace(string(body)) != call[2] {
			t.Errorf("%s: %s %s: %v", url, res.Status, body, err)
		}
	}
}

// What has expired takes no memory some minutes later.
func TestExpiredEntriesAreRemoved(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 1, config, func(t *testing.T, c *ringcoretest.Cluster) {
		for i := range 20 {
			if _, err := setKey.Do(t.Context(), c.Node(0), fmt.Sprint("key", i), set{"v", int32(1 + i%2*3600)}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Minute)
		res := must1(c.HTTPClient().Get("http://" + c.Node(0).Info().HTTPAddr + "/v1/vnodes"))
		defer res.Body.Close()
		var list struct{ Vnodes []struct{ Live int } }
		err, live := json.NewDecoder(res.Body).Decode(&list), 0
		for _, v := range list.Vnodes {
			live += v.Live
		}
		if live != 10 || err != nil {
			t.Errorf("%d entries are left, want 10: %v", live, err)
		}
		if v, err := get(t.Context(), c.Node(0), "key1"); v != "v" || err != nil {
			t.Errorf("what had time left: %q, %v", v, err)
		}
	})
}
