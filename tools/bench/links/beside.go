//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/metadata/ring"
)

// calls holds the outcomes of small calls.
type calls struct {
	mu     sync.Mutex
	times  []time.Duration
	failed int
}

func (c *calls) time(call func() error) {
	began := time.Now()
	err := call()
	took := time.Since(began)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.times = append(c.times, took)
	if err != nil {
		c.failed++
	}
}

// percentile is called when all calls have ended.
func (c *calls) percentile(percent int) time.Duration {
	if len(c.times) == 0 {
		return 0
	}
	slices.Sort(c.times)
	return c.times[(len(c.times)-1)*percent/100].Round(ms)
}

func (c *calls) String() string {
	return fmt.Sprintf("p50 %v, p99 %v of %d", c.percentile(50), c.percentile(99), len(c.times))
}

// smallCalls is a load of 20 gets and 20 small puts a second, which do not wait for each other.
type smallCalls struct {
	client *client.Client
	// loaded is the partition of the newest large value. A put to it shares that value's log, so it must wait, and is counted apart.
	loaded                 atomic.Int64
	gets, puts, putsBehind calls
}

func partitionOf(key []byte) int64 {
	return int64(ring.Locate(ring.HashKey("default", key), partitions))
}

// run makes calls until stop is closed, and waits for them.
func (s *smallCalls) run(ctx context.Context, stop <-chan struct{}) {
	var running sync.WaitGroup
	defer running.Wait()
	ticks := time.Tick(50 * ms)
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		case <-ticks:
		}
		running.Go(func() { s.put(ctx, fmt.Append(nil, "fill", i%filled)) })
		running.Go(func() { s.get(ctx, fmt.Append(nil, "fill", (i+filled/2)%filled)) })
	}
}

func (s *smallCalls) put(ctx context.Context, key []byte) {
	outcomes := &s.puts
	if partitionOf(key) == s.loaded.Load() {
		outcomes = &s.putsBehind
	}
	outcomes.time(func() error { return s.client.Put(ctx, "default", key, make([]byte, 100), client.WriteOptions{}) })
}

func (s *smallCalls) get(ctx context.Context, key []byte) {
	s.gets.time(func() error {
		_, err := s.client.Get(ctx, "default", key, client.ReadOptions{})
		return err
	})
}

// besideLargeValues times small calls in three regions, while twelve values of 1 MB are put, one at a time. The pause
// after each lets TCP's window shrink again.
func besideLargeValues(ctx context.Context, c *cluster) (result, error) {
	const values, goal = 12, 700 * ms
	system, hasPartitions := c.system.(*ringcore)
	if !hasPartitions {
		return result{figures: "left out: all puts share one log"}, nil
	}
	regions := shape{150 * ms, 100 * mbit}
	if err := c.prepare(ctx, regions, regions); err != nil {
		return result{}, err
	}
	c.awaitQuiet(ctx) // replicas are compared after a restart
	small := &smallCalls{client: system.client}
	var large puts
	var running sync.WaitGroup
	stop := make(chan struct{})
	running.Go(func() { small.run(ctx, stop) })
	for i := range values {
		key := fmt.Sprint("large", i)
		small.loaded.Store(partitionOf([]byte(key)))
		large.put(ctx, c, key, 1e6, timeout)
		time.Sleep(2 * time.Second)
	}
	close(stop)
	running.Wait()
	failed := len(large.failures) + small.gets.failed + small.puts.failed + small.putsBehind.failed
	return result{
		figures: fmt.Sprintf("gets: %v; puts to other partitions: %v; slowest put to the same %v; large puts: mean %v; %d calls failed",
			&small.gets, &small.puts, small.putsBehind.percentile(100), (large.total / values).Round(10*ms), failed),
		goal: fmt.Sprintf("no failure, p99 of gets and of puts to other partitions under %v", goal),
		met:  failed == 0 && max(small.gets.percentile(99), small.puts.percentile(99)) < goal,
	}, nil
}
