package data

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func watchBucket(t *testing.T, n *node.Node, bucket string) *client.Watcher {
	t.Helper()
	w, err := n.KV().Watch(t.Context(), bucket, nil, "")
	noError(t, err)
	return w
}

// wantChanges checks the next changes, in any order, as event, key and size of the value.
func wantChanges(t *testing.T, w *client.Watcher, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var got []string
	for range want {
		c, err := w.Next(ctx)
		noError(t, err)
		size := fmt.Sprint(len(c.Value))
		if c.Omitted {
			size = "omitted"
		}
		got = append(got, fmt.Sprintf("%s %s %s", c.Event, c.Key, size))
	}
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("changes %q, want %q", got, want)
	}
}

func TestWatchSeesAllWrites(t *testing.T) {
	t.Parallel()
	for _, count := range []int{1, 3} {
		subStory(t, fmt.Sprint(count, " replicas"), 3, node.Config{Replicas: count, Partitions: 16}, func(t *testing.T, c *cluster) {
			ctx, n := t.Context(), c.Node(0)
			w := watchBucket(t, n, "b")
			noError(t, n.KV().Transact(ctx, func(tx *kv.Tx) error {
				tx.Put("b", []byte("a"), make([]byte, codec.MaxFeedValue))
				tx.Put("b", []byte("big"), make([]byte, codec.MaxValue))
				tx.PutTTL("b", []byte("c"), []byte("v"), time.Hour)
				return nil
			}))
			wantChanges(t, w, "set a 1048576", "set big omitted", "set c 1")
			_, err := n.KV().Clear(ctx, "b", kv.Options{})
			noError(t, err)
			wantChanges(t, w, "del a 0", "del big 0", "del c 0")
			noError(t, n.KV().Transact(ctx, func(tx *kv.Tx) error {
				tx.PutTTL("b", []byte("d"), []byte("v"), time.Millisecond)
				return nil
			}))
			wantChanges(t, w, "expired d 0", "set d 1")
			testWatchBatches(t, n, c.Client(client.Config{}), w)
			testWatchRestore(t, n)
		})
	}
}

// testWatchBatches writes one key many times in each way that shares a request or a log entry.
func testWatchBatches(t *testing.T, n *node.Node, c *client.Client, w *client.Watcher) {
	const writes = 40
	ctx, key := t.Context(), []byte("k")
	sets := slices.Repeat([]string{"set k 1"}, writes)
	noError(t, c.PutMany(ctx, "b", slices.Repeat([]client.Write{{Key: key, Value: key}}, writes), client.WriteOptions{}))
	wantChanges(t, w, sets...)
	n.KV().PutAll(ctx, "b", slices.Repeat([]kv.Pair{{Key: key, Value: key}}, writes), kv.Options{}, func(_ int, err error) { noError(t, err) })
	wantChanges(t, w, sets...)
	noError(t, c.Transact(ctx, func(tx *client.Tx) error {
		for range writes {
			tx.Put("b", key, key)
		}
		tx.Delete("b", key)
		tx.Put("elsewhere", key, key)
		return nil
	}))
	wantChanges(t, w, append([]string{"del k 0"}, sets...)...)
}

// testWatchRestore restores a backup that holds an older state of the feed.
func testWatchRestore(t *testing.T, n *node.Node) {
	w := watchBucket(t, n, "saved")
	put(t, n, "saved", "k", "v", kv.Options{})
	p, exported := n.Locate("saved", []byte("k")), ""
	noError(t, n.Admin().Export(t.Context(), int(p), "", func(line []byte) error {
		exported += string(line)
		return nil
	}))
	if strings.Count(exported, `"bucket"`) != 1 {
		t.Errorf("the export has more than the key: %.500s", exported)
	}
	restore := backUp(t, n, p)
	put(t, n, "saved", "k", "", kv.Options{})
	wantChanges(t, w, "set k 0", "set k 1")
	noError(t, restore(n))
	wantChanges(t, w, "set k 1")
}

func TestWatchPositionGoesWithAConversion(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n := c.Node(0)
		from := watchBucket(t, n, "default").Position()
		for _, on := range []bool{false, true} {
			setBucket(t, n, "default", exact(on))
			c.Put("k", "v")
		}
		watchBucket(t, n, "default")
		_, err := n.KV().Watch(t.Context(), "default", nil, from)
		wantErr(t, err, client.ErrPositionGone)
	})
}

func TestWatchSeesHintedWrites(t *testing.T) {
	simulate(t, 3, node.Config{Replicas: 1}, func(t *testing.T, c *cluster) {
		owner := replicas(c, c.Node(0).Locate("b", []byte("k")))[0]
		n := c.Others(owner)[0]
		w := watchBucket(t, n, "b")
		c.Stop(owner)
		put(t, n, "b", "k", "v", kv.Options{Sloppy: true})
		c.Restart(owner)
		wantChanges(t, w, "set k 1")
	})
}

// Many watchers of each protocol get the same changes, from the same requests of their node or client.
func TestManyWatchers(t *testing.T) {
	testenv.SlowUnderRace(t)
	const watchers = 300
	if socket.ProcessLimits().RESP < watchers {
		t.Skip("the limit of open files is too low")
	}
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n, cl := c.Node(0), c.Client(client.Config{})
		stream := func(path string) *bufio.Reader {
			res, err := c.HTTP().Get("http://" + n.Info().HTTPAddr + path)
			noError(t, err)
			t.Cleanup(func() { _ = res.Body.Close() })
			if res.StatusCode != http.StatusOK || res.Header.Get("X-Accel-Buffering") != "no" {
				t.Fatalf("%s: %s, or a proxy may hold it back: %v", path, res.Status, res.Header)
			}
			return bufio.NewReader(res.Body)
		}
		var checks []func()
		for i := range watchers {
			prefix := fmt.Sprint(i%2, "/")
			events, r := stream("/v1/watch?prefix="+prefix), c.RESP(n)
			r.Want("[psubscribe __keyspace@0__:"+prefix+"* 1]", "psubscribe", "__keyspace@0__:"+prefix+"*")
			w, err := cl.Watch(t.Context(), "default", []byte(prefix), "")
			noError(t, err)
			checks = append(checks, func() {
				event, httpErr := events.ReadString('}')
				message, respErr := r.TryReceive()
				if !strings.Contains(event, prefix+"k") || !strings.Contains(message, prefix+"k") {
					t.Fatalf("watcher %d: %.200q, %v; %q, %v", i, event, httpErr, message, respErr)
				}
				wantChanges(t, w, "set "+prefix+"k 10000")
			})
		}
		c.Put("0/k", strings.Repeat("v", 10_000))
		c.Put("1/k", strings.Repeat("v", 10_000))
		for _, check := range checks {
			check()
		}
		for _, path := range []string{"/v1/events", "/v1/logs", "/v1/kv/default?list=keys", "/v1/export/0"} {
			stream(path)
		}
	})
}
