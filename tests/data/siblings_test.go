package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// web asks a node by HTTP, and checks the status. header is pairs of names and values.
func web(t *testing.T, c *cluster, n *node.Node, status int, method, path, body string, header ...string) (http.Header, string) {
	t.Helper()
	res, reply := c.Request(n, method, path, body, header...)
	if res.StatusCode != status {
		t.Fatalf("%s %s: %s %s, want %d", method, path, res.Status, reply, status)
	}
	return res.Header, reply
}

// contextOf returns the options of a write that replaces what n shows of a key now.
func contextOf(t *testing.T, n *node.Node, bucket, key string) kv.Options {
	t.Helper()
	obj, err := n.KV().Get(t.Context(), bucket, []byte(key), kv.Options{})
	noError(t, err)
	return kv.Options{Context: obj.Context}
}

func remove(t *testing.T, n *node.Node, bucket, key string, o kv.Options) {
	t.Helper()
	_, err := n.KV().Delete(t.Context(), bucket, []byte(key), o)
	noError(t, err)
}

func TestSiblingsAppearAndAreResolvedThroughEveryDoor(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, story := range map[string]func(*testing.T, *cluster){
		"client": siblingsByClient, "http": siblingsByHTTP, "resp": siblingsByRESP, "listings": siblingsInListings,
	} {
		subStory(t, name, 3, node.Config{}, func(t *testing.T, c *cluster) {
			web(t, c, c.Node(1), 200, "PUT", "/v1/buckets/default", `{"siblings":true}`)
			story(t, c)
		})
	}
}

func siblingsByClient(t *testing.T, c *cluster) {
	ctx, key, cl := t.Context(), []byte("k"), c.Client(client.Config{})
	write := func(value string, o client.WriteOptions) error { return cl.Put(ctx, "default", key, []byte(value), o) }
	read := func() client.Object {
		t.Helper()
		obj, err := cl.Get(ctx, "default", key, client.ReadOptions{})
		noError(t, err)
		return obj
	}
	noError(t, write("a", client.WriteOptions{IfAbsent: true}))
	one := read()
	wantErr(t, write("x", client.WriteOptions{IfAbsent: true}), client.ErrUnmet)
	noError(t, write("b", client.WriteOptions{}))
	two := read()
	if len(two.Siblings) != 2 || string(two.Value) != "b" {
		t.Fatalf("two writes: %+v", two)
	}
	wantErr(t, write("x", client.WriteOptions{IfUnchanged: true, Context: one.Context}), client.ErrUnmet)
	noError(t, write("c", client.WriteOptions{Context: one.Context}))
	wantValues(t, c.Node(1), "default", "k", "b", "c")
	if old, err := cl.Delete(ctx, "default", key, client.WriteOptions{Context: two.Context}); err != nil || len(old.Siblings) != 2 {
		t.Fatalf("delete: %+v, %v", old, err)
	}
	wantValues(t, c.Node(2), "default", "k", "c")
	noError(t, write("d", client.WriteOptions{IfUnchanged: true, Context: read().Context, Expires: time.Now().Add(time.Hour)}))
	if obj := read(); string(obj.Value) != "d" || obj.Siblings != nil || obj.Expires.IsZero() {
		t.Errorf("resolved: %+v", obj)
	}
	_, err := cl.Delete(ctx, "default", key, client.WriteOptions{})
	noError(t, err)
	wantValues(t, c.Node(0), "default", "k")
	noError(t, write("", client.WriteOptions{IfAbsent: true}))
}

func siblingsByHTTP(t *testing.T, c *cluster) {
	const path = "/v1/kv/default/k"
	n1, n2, n3 := three(c)
	web(t, c, n1, 204, "PUT", path, "a", "If-None-Match", "*")
	web(t, c, n2, 412, "PUT", path, "a", "If-None-Match", "*")
	web(t, c, n2, 204, "PUT", path, "b")
	header, body := web(t, c, n3, 300, "GET", path, "")
	var both [][]byte
	if err := json.Unmarshal([]byte(body), &both); err != nil || fmt.Sprintf("%s", both) != "[b a]" {
		t.Fatalf("both: %s, %v", body, err)
	}
	seen := header.Get("X-Ringcore-Context")
	web(t, c, n1, 204, "PUT", path, "c", "X-Ringcore-Context", seen)
	if _, body := web(t, c, n2, 200, "GET", path, ""); body != "c" {
		t.Fatalf("one for both: %s", body)
	}
	web(t, c, n2, 412, "PUT", path, "d", "If-Match", header.Get("ETag"))
	web(t, c, n2, 400, "PUT", path, "d", "If-Match", `"later"`)
	web(t, c, n2, 200, "DELETE", path, "", "X-Ringcore-Context", seen) // those values are gone already
	wantValues(t, n1, "default", "k", "c")
}

func siblingsByRESP(t *testing.T, c *cluster) {
	n1, n2, n3 := three(c)
	for _, n := range c.Nodes() {
		c.PutAt(n, "k", n.Name())
	}
	wantValues(t, n1, "default", "k", "n1", "n2", "n3")
	r := c.RESP(n3)
	r.Want("n3", "get", "k")
	r.Want("OK", "set", "k", "one")
	wantValues(t, n2, "default", "k", "one")
	r.Want("0", "setnx", "k", "two")
	r.Want("1", "del", "k")
	wantValues(t, n3, "default", "k")
}

func siblingsInListings(t *testing.T, c *cluster) {
	cl := c.Client(client.Config{})
	for i := range 20 {
		for _, n := range c.Nodes()[:1+i%3] {
			c.PutAt(n, fmt.Sprint(i), fmt.Sprint(i))
		}
	}
	wantItems := func(want int, list func(context.Context, string, client.CoverOptions, func(*client.Item) error) (client.Coverage, error)) {
		t.Helper()
		items := 0
		cover, err := list(t.Context(), "default", client.CoverOptions{}, func(it *client.Item) error {
			if items++; len(it.Value) > 0 && !bytes.Equal(it.Value, it.Key) {
				t.Errorf("%s has the value %q", it.Key, it.Value)
			}
			return nil
		})
		if err != nil || !cover.Complete || items != want {
			t.Fatalf("%d items, want %d: %+v, %v", items, want, cover, err)
		}
	}
	wantItems(20, cl.Keys)
	wantItems(7*1+7*2+6*3, cl.Values)
	if res, err := cl.Clear(t.Context(), "default", client.WriteOptions{}); err != nil || !res.Complete || res.Deleted != 20 {
		t.Fatalf("clear: %+v, %v", res, err)
	}
	wantItems(0, cl.Keys)
}

// A bucket's quorums count where a request names none, also for a client's. One node cannot meet them.
func TestBucketsHaveQuorums(t *testing.T) {
	simulate(t, 1, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
		ctx, key, n, cl := t.Context(), []byte("k"), c.Node(0), c.Client(client.Config{})
		setBucket(t, n, "b", wire.BucketChange{W: new(wire.Quorum(2)), R: new(wire.Quorum(3))})
		if list, err := n.Admin().Buckets(ctx); err != nil || len(list) != 1 || list[0].Bucket != "b" || list[0].R != 3 {
			t.Errorf("buckets: %+v, %v", list, err)
		}
		wantErr(t, cl.Put(ctx, "b", key, nil, client.WriteOptions{}), client.ErrQuorum)
		wantErr(t, hasValues(ctx, n, "b", "k", kv.Options{}), client.ErrQuorum)
		noError(t, cl.Put(ctx, "b", key, nil, client.WriteOptions{W: client.One}))
		noError(t, cl.Put(ctx, "other", key, nil, client.WriteOptions{}))
	})
}

func awaitOwnCopy(t *testing.T, n *node.Node, key string, want ...string) {
	t.Helper()
	testcluster.Eventually(t, "the replica catches up", func() error { return hasValues(t.Context(), n, "b", key, ownCopy, want...) })
}

// A replica that has lost its records writes as a new actor, so its writes are not taken for old ones
// (Riak's kv679).
func TestAReplicaThatLostItsRecordsIsAnother(t *testing.T) {
	simulate(t, 3, node.Config{Storage: "memory"}, func(t *testing.T, c *cluster) {
		n1, n2, n3 := three(c)
		setBucket(t, n1, "b", siblings(true))
		var seen kv.Options
		for i := range 6 {
			put(t, n3, "b", "k", fmt.Sprint("v", i), seen)
			seen = contextOf(t, n1, "b", "k")
		}
		n3 = c.Restart(n3)
		awaitOwnCopy(t, n3, "k", "v5")
		put(t, n3, "b", "k", "new", kv.Options{})
		wantValues(t, n1, "b", "k", "new", "v5")
		put(t, n3, "b", "k", "mine", seen)
		wantValues(t, n2, "b", "k", "mine", "new")
		remove(t, n3, "b", "k", kv.Options{})
		wantValues(t, n1, "b", "k")
		put(t, n1, "b", "k", "after", kv.Options{})
		wantValues(t, n3, "b", "k", "after")
	})
}

// While a node is down, siblings are deleted and a new one is written. Nothing is resurrected or lost.
func TestADeleteOfSiblingsReachesWhoWasDown(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n1, n2, n3 := three(c)
		setBucket(t, n1, "b", siblings(true))
		for _, n := range c.Nodes() {
			put(t, n, "b", "gone", n.Name(), kv.Options{W: wire.QuorumAll})
			put(t, n, "b", "kept", n.Name(), kv.Options{W: wire.QuorumAll})
		}
		seen := contextOf(t, n1, "b", "kept")
		c.Stop(n3)
		put(t, n2, "b", "kept", "new", kv.Options{})
		remove(t, n1, "b", "kept", seen)
		remove(t, n1, "b", "gone", kv.Options{})
		n3 = c.Restart(n3)
		for key, want := range map[string][]string{"gone": nil, "kept": {"new"}} {
			wantValues(t, n3, "b", key, want...)
			awaitOwnCopy(t, n3, key, want...)
		}
	})
}

// Siblings are switched on and off under load. Each writer has keys of its own, and always finds its last value.
func TestChangesOfABucketsKindLoseNothing(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		advance := keepCalling(t, 6, 5*time.Millisecond, func(ctx context.Context, caller, i int) error {
			key, value, causal := fmt.Sprintf("%d-%d", caller, i/40), fmt.Sprint(i), caller%2 == 0
			writer, reader := c.Node(i%3), c.Node(i/3%3)
			var o kv.Options
			if causal {
				obj, err := reader.KV().Get(ctx, "b", []byte(key), o)
				if err != nil && !errors.Is(err, kv.ErrNotFound) {
					return err
				}
				o.Context = obj.Context
			}
			if err := writer.KV().Put(ctx, "b", []byte(key), []byte(value), o); err != nil {
				return err
			}
			got, err := values(ctx, reader, "b", key, kv.Options{})
			if err == nil && (!slices.Contains(got, value) || causal && len(got) > 1) {
				err = fmt.Errorf("wrote %s (with a context: %v), read %q", value, causal, got)
			}
			return err
		})
		for round := range 8 {
			setBucket(t, c.Node(round%3), "b", siblings(round%2 == 0))
			advance()
		}
	})
}

// If another replica had a write that its coordinator then lost, the coordinator's next write would hide it, and
// with it the acknowledged value that it had replaced.
func TestLostWriteTakesNoSiblingAlong(t *testing.T) {
	simulate(t, 2, node.Config{Partitions: 8, Replicas: 2}, func(t *testing.T, c *cluster) {
		n := c.Node(0)
		setBucket(t, n, "b", siblings(true))
		awaitConverted(t, c)
		put(t, n, "b", "k", "1", kv.Options{})
		replacing := contextOf(t, n, "b", "k")
		replacing.Timeout = 100 * time.Millisecond
		c.Machine(n).SetDisk(func(d *sim.Disk) { d.Hung = true })
		c.WantError(n.KV().Put(t.Context(), "b", []byte("k"), []byte("1 and 2"), replacing))
		c.Kill(n)
		c.Heal()
		n = c.Restart(n)
		_, err := values(t.Context(), n, "b", "k", kv.Options{R: 1}) // waits until n can coordinate
		c.Must(err)
		put(t, n, "b", "k", "3", kv.Options{})
		if all, err := values(t.Context(), n, "b", "k", kv.Options{}); err != nil || len(all) != 2 {
			t.Errorf("the values are %q, %v; want 3, and 1 or what replaced it", all, err)
		}
	})
}
