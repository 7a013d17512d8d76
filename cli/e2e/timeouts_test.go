package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// A get, a put and a listing that have too little time end as timeouts, through HTTP, the Go client and the command
// line: the node that has the key hangs, and so does, for the latter two, the one that is asked.
func TestTooLittleTime(t *testing.T) {
	simulate(t, 2, node.Config{Replicas: 1, Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2, key := c.Node(0), c.Node(1), "k"
		for rc.owner(key) != "n2" {
			key += "k"
		}
		c.Put(key, "old")
		cl := c.Client(client.Config{Addrs: []string{n1.Info().Addr}})
		within := func(timeout time.Duration) (get, put, list error) {
			_, get = cl.Get(t.Context(), "default", []byte(key), client.ReadOptions{Timeout: timeout})
			put = cl.Put(t.Context(), "default", []byte(key), []byte("new"), client.WriteOptions{Timeout: timeout})
			cover, list := cl.Keys(t.Context(), "default", client.CoverOptions{Timeout: timeout}, func(*client.Item) error { return nil })
			if list == nil && !cover.Complete {
				list = fmt.Errorf("%+v", cover)
			}
			return get, put, list
		}
		c.Must(errors.Join(within(time.Second)))

		c.Pause(n2)
		hurried := func(method, path string) string {
			status, body := rc.http(method, "/v1/kv/default"+path+"timeout=1ms", "new")
			var problem struct{ Code string }
			_ = json.Unmarshal([]byte(body), &problem) // the code stays empty
			return fmt.Sprint(status, " ", problem.Code)
		}
		if get, put, list := hurried("GET", "/"+key+"?"), hurried("PUT", "/"+key+"?"), hurried("GET", "?list=keys&"); get != "504 deadline" ||
			put != "504 deadline" && put != "503 maybe" || list != "504 deadline" {
			t.Errorf("through HTTP: get %s, put %s, list %s", get, put, list)
		}
		c.Pause(n1)
		get, put, list := within(time.Millisecond)
		if !errors.Is(get, client.ErrDeadline) || !errors.Is(put, client.ErrDeadline) || !errors.Is(put, client.ErrMaybe) || !errors.Is(list, client.ErrDeadline) {
			t.Errorf("through the Go client: get %v, put %v, list %v", get, put, list)
		}
		commands := [][]string{{"kv", "get", key}, {"kv", "put", key, "new"}, {"kv", "keys"}}
		for _, args := range commands {
			if out := rc.exits(base.ExitTimeout, "allow more time with --timeout", append(args, "--timeout", "1ms")...); out != "" {
				t.Errorf("%v prints %s", args, out)
			}
		}

		c.Heal()
		c.Settle()
		c.Must(errors.Join(within(time.Second)))
		for i, want := range []string{"new", "ok", key} {
			if out := rc.ok(commands[i]...); !strings.HasSuffix(out, want) {
				t.Errorf("%v with enough time: %s", commands[i], out)
			}
		}
	})
}
