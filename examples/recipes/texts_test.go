package main

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestRateLimitCoversAllNodesAndRetries(t *testing.T) {
	const runs = 20
	var mu sync.Mutex
	var times []time.Time
	send := func(_ context.Context, run typed.Run, _ string) (none, error) {
		mu.Lock()
		defer mu.Unlock()
		times = append(times, time.Now())
		if run.Attempt == 1 {
			return none{}, errDown
		}
		return none{}, nil
	}
	ringcoretest.Simulate(t, 3, only(texts(send)), func(t *testing.T, c *ringcoretest.Cluster) {
		for i := range runs {
			must(t, notify.Start(t.Context(), c.Node(i%3), fmt.Sprint(i), "hello"))
		}
		for i := range runs {
			_, err := notify.Result(t.Context(), c.Node(0), fmt.Sprint(i))
			must(t, err)
		}
		mu.Lock()
		defer mu.Unlock()
		if len(times) != 2*runs {
			t.Fatalf("%d tries", len(times))
		}
		const jitter = 50 * time.Millisecond // of the replies that bring the turns
		shortest := time.Hour
		for i, at := range times[textsPerSecond:] {
			shortest = min(shortest, at.Sub(times[i]))
		}
		t.Logf("%d tries within %v", textsPerSecond+1, shortest)
		if shortest < time.Second-jitter {
			t.Error("that exceeds the limit")
		}
	})
}

// send is do with the idempotency key that texts asks for.
func (f *fake) send(ctx context.Context, run typed.Run, text string) (none, error) {
	run.ID = run.Key
	return f.do(ctx, run, text)
}

func TestCanceledTextIsNotSentAndARepeatedOneOnce(t *testing.T) {
	var provider fake
	ringcoretest.Simulate(t, 1, only(texts(provider.send)), func(t *testing.T, c *ringcoretest.Cluster) {
		ctx, on := t.Context(), c.Node(0)
		provider.down.Store(true)
		must(t, notify.Start(ctx, on, "between-tries", "hello"))
		c.Skip(10 * time.Second)
		must(t, notify.Start(ctx, on, "repeated", "hello"))
		must(t, notify.Start(ctx, on, "before-its-turn", "hello"))
		must(t, notify.Cancel(ctx, on, "before-its-turn"))
		must(t, notify.Cancel(ctx, on, "between-tries"))
		c.Skip(time.Second) // a try may be under way
		provider.down.Store(false)
		c.Skip(afterKeep)
		provider.want(t, "repeated/hello")
		must(t, notify.Start(ctx, on, "repeated", "hello"))
		_, err := notify.Result(ctx, on, "repeated")
		must(t, err)
		provider.want(t, "repeated/hello")
	})
}

func TestTextSurvivesACrashAtEachStep(t *testing.T) {
	var provider fake
	crashAtEachStep(t, texts(provider.send), func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		provider.reset()
		must(t, notify.Start(t.Context(), on, "1", "hello"))
		_, err := notify.Result(t.Context(), on, "1")
		must(t, err)
		provider.want(t, "1/hello")
	})
}
