package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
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

// await waits until the feed has seen so many changes, for as long as it advances.
func (f *counterFeed) await(total int64) {
	f.t.Helper()
	for at := f.seen.Load(); at < total; at = f.seen.Load() {
		testcluster.Eventually(f.t, f.name+" advances", func() error {
			if f.seen.Load() == at {
				return fmt.Errorf("%d of %d changes", at, total)
			}
			return nil
		})
	}
}

// TestWatchThroughFaults follows increments through a join, a kill -9 and a leave. The command line is
// connected to the node that is killed, and then to the one that leaves.
func TestWatchThroughFaults(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	const keys = 100
	changes := int64(testenv.Count(t, 400))
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Limit(time.Hour) // for its long form
		n1, killed, leaver := c.Node(0), c.Node(1), c.Node(2)
		cl := c.Client(client.Config{Addrs: []string{n1.Info().Addr}})
		var watchers, writers sync.WaitGroup
		defer watchers.Wait()
		defer writers.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var w *client.Watcher
		testcluster.Eventually(t, "the watch begins", func() (err error) {
			w, err = cl.Watch(ctx, "default", nil, "")
			return err
		})
		byClient, byCommand := &counterFeed{t: t, name: "Go client", last: map[string]int{}}, &counterFeed{t: t, name: "kv watch", last: map[string]int{}}
		args := []string{"kv", "watch", "--from", string(w.Position()), "--endpoint", killed.Info().HTTPAddr + "," + leaver.Info().HTTPAddr + "," + n1.Info().HTTPAddr}
		watchers.Go(func() {
			change, err := w.Next(ctx)
			for ; err == nil; change, err = w.Next(ctx) {
				fmt.Fprintf(byClient, "%s %s %s", change.Event, change.Key, change.Value)
			}
			if ctx.Err() == nil {
				t.Errorf("Go client: %v", err)
			}
		})
		watchers.Go(func() {
			if code := rc.stream(ctx, byCommand, t.Output(), args...); code != base.ExitOK {
				t.Errorf("kv watch: exit %d", code)
			}
		})
		var sent atomic.Int64
		var done atomic.Bool
		for range min(changes/1000+1, 32) {
			writers.Go(func() {
				for ; !done.Load() && ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
					_, _ = cl.Increment(ctx, "default", fmt.Append(nil, sent.Add(1)%keys), 1, client.WriteOptions{}) // the final values count
				}
			})
		}
		quarter := func() {
			total := byClient.seen.Load() + changes/4
			byClient.await(total)
			byCommand.await(total)
		}

		quarter()
		c.Join()
		c.Settle()
		quarter()
		c.Crash(killed)
		quarter()
		c.Restart(killed)
		c.Settle()
		c.Leave(leaver)
		c.Settle()
		quarter()
		done.Store(true)
		writers.Wait()

		var total int64
		for key := range keys {
			value, err := cl.Increment(ctx, "default", fmt.Append(nil, key), 1, client.WriteOptions{})
			c.Must(err)
			total += value
		}
		byClient.await(total)
		byCommand.await(total)
	})
}
