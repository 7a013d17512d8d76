package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
)

// counterFeed checks that a watcher sees each counter take every value once, in order.
type counterFeed struct {
	t    *testing.T
	name string
	seen atomic.Int64
	last map[string]int
}

// Write takes a line of kv watch.
func (f *counterFeed) Write(line []byte) (int, error) {
	var event, key string
	var value int
	if _, err := fmt.Sscan(string(line), &event, &key, &value); err != nil || value != f.last[key]+1 {
		f.t.Errorf("%s: %q follows %d", f.name, line, f.last[key])
	}
	f.last[key] = value
	f.seen.Add(1)
	return len(line), nil
}

// TestWatchThroughFaults follows increments through a join, a kill -9 and a leave. The command line is
// connected to the node that is killed, and then to the one that leaves.
func TestWatchThroughFaults(t *testing.T) {
	t.Parallel()
	const keys = 100
	changes, _ := strconv.Atoi(cmp.Or(os.Getenv("RINGCORE_SOAK_FEED"), "400"))
	n1 := startProcess(t, "n1", "--replicas", "3", "--partitions", "16")
	killed, leaver := startProcess(t, "n2", "--join", n1.addr), startProcess(t, "n3", "--join", n1.addr)
	nodes := []*process{n1, killed, leaver}
	settle(t, nodes...)
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{n1.addr}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var watchers, writers sync.WaitGroup
	defer watchers.Wait()
	defer writers.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var w *client.Watcher
	until(t, "the watch begins", func() (err error) {
		w, err = c.Watch(ctx, "default", nil, "")
		return err
	})
	feeds := []*counterFeed{{t: t, name: "Go client", last: map[string]int{}}, {t: t, name: "kv watch", last: map[string]int{}}}
	args := []string{"kv", "watch", "--timeout=1m", "--from", string(w.Position()), "--endpoint", killed.http + "," + leaver.http + "," + n1.http}
	watchers.Go(func() {
		change, err := w.Next(ctx)
		for ; err == nil; change, err = w.Next(ctx) {
			fmt.Fprintf(feeds[0], "%s %s %s", change.Event, change.Key, change.Value)
		}
		if ctx.Err() == nil {
			t.Errorf("Go client: %v", err)
		}
	})
	watchers.Go(func() {
		if code := run(ctx, args, streams{strings.NewReader(""), feeds[1], t.Output()}, os.Getenv); code != 0 {
			t.Errorf("kv watch: exit %d", code)
		}
	})

	var sent atomic.Int64
	var done atomic.Bool
	for range min(changes/1000+1, 32) {
		writers.Go(func() {
			for !done.Load() && ctx.Err() == nil { // the final values count, whatever the replies say
				c.Increment(ctx, "default", fmt.Append(nil, sent.Add(1)%keys), 1, client.WriteOptions{})
			}
		})
	}
	reach := func(total int64) {
		for _, f := range feeds {
			for at := f.seen.Load(); at < total; at = f.seen.Load() {
				until(t, f.name+" advances", func() error {
					if f.seen.Load() == at {
						return fmt.Errorf("%d of %d changes", at, total)
					}
					return nil
				})
			}
		}
	}
	quarter := func() { reach(feeds[0].seen.Load() + int64(changes/4)) }
	quarter()
	nodes = append(nodes, startProcess(t, "n4", "--join", n1.addr))
	settle(t, nodes...)
	quarter()
	killed.kill()
	quarter()
	killed.restart()
	settle(t, nodes...)
	n1.ok("cluster", "leave", leaver.name, "--commit", "--timeout=1m")
	settle(t, n1, killed, nodes[3])
	quarter()
	done.Store(true)
	writers.Wait()

	var total int64
	for key := range keys {
		value, err := c.Increment(ctx, "default", fmt.Append(nil, key), 1, client.WriteOptions{})
		if total += value; err != nil {
			t.Fatal(err)
		}
	}
	reach(total)
	t.Logf("%d changes; the watchers saw %d and %d", total, feeds[0].seen.Load(), feeds[1].seen.Load())
}
