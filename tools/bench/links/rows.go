//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

const (
	ms      = time.Millisecond
	timeout = 5 * time.Second // the Go client's default
	filled  = 400             // keys that prepare writes
)

var nearLink = shape{trip: 2 * ms}

type result struct {
	figures, goal string
	met           bool
}

type row func(context.Context, *cluster) (result, error)

var rows = map[string]row{
	"1mb":       largeValues(1e6, timeout),
	"8mib":      largeValues(8<<20, time.Minute),
	"beside":    besideLargeValues,
	"congested": congested,
	"catch-up":  catchUp,
}

// puts counts the outcomes of puts of random values.
type puts struct {
	mu             sync.Mutex
	failures       []error
	total, longest time.Duration
}

func (p *puts) put(ctx context.Context, c *cluster, key string, size int, timeout time.Duration) {
	value := make([]byte, size)
	rand.Read(value)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	err := c.put(ctx, key, value)
	took := time.Since(began)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total += took
	p.longest = max(p.longest, took)
	if err != nil {
		p.failures = append(p.failures, err)
	}
}

func (c *cluster) fill(ctx context.Context, keys, size int) error {
	const callers = 16
	var p puts
	var running sync.WaitGroup
	for first := range callers {
		running.Go(func() {
			for i := first; i < keys; i += callers {
				p.put(ctx, c, fmt.Sprint("fill", i), size, time.Minute)
			}
		})
	}
	running.Wait()
	if len(p.failures) > 0 {
		return fmt.Errorf("fill: %w", p.failures[0])
	}
	return nil
}

// prepare moves the servers apart, and has every partition elect its leader. They restart for the move, since Ringcore
// avoids a node whose link has become slower.
func (c *cluster) prepare(ctx context.Context, near, distant shape) error {
	c.close()
	c.net.reshape(near, distant)
	if err := c.open(ctx); err != nil {
		return err
	}
	err := c.fill(ctx, filled, 10)
	time.Sleep(4 * time.Second)
	return err
}

// largeValues puts six values, one at a time, in three regions.
func largeValues(size int, timeout time.Duration) row {
	return func(ctx context.Context, c *cluster) (result, error) {
		const values = 6
		regions := shape{150 * ms, 100 * mbit}
		if err := c.prepare(ctx, regions, regions); err != nil {
			return result{}, err
		}
		before, err := c.elections(ctx, 0, 1, far)
		if err != nil {
			return result{}, err
		}
		c.awaitQuiet(ctx) // replicas are compared after a restart
		var p puts
		var most int64
		for i := range values {
			sent := c.net.received(0, 1, far)
			p.put(ctx, c, fmt.Sprint("large", i), size, timeout)
			c.awaitQuiet(ctx)
			most = max(most, c.net.received(0, 1, far)-sent)
		}
		after, err := c.elections(ctx, 0, 1, far)
		return result{
			figures: fmt.Sprintf("%d of %d failed; %d elections; up to %.1f MB sent for one; mean %v",
				len(p.failures), values, after-before, float64(most)/1e6, (p.total / values).Round(10*ms)),
			goal: "no failure, no election, four times the value",
			met:  len(p.failures) == 0 && after == before && most <= 4*int64(size),
		}, err
	}
}

// awaitQuiet waits until the last copy of a value has arrived, for up to a minute.
func (c *cluster) awaitQuiet(ctx context.Context) {
	for range 60 {
		before := c.net.received(0, 1, far)
		time.Sleep(time.Second)
		if c.net.received(0, 1, far)-before < 30e3 || ctx.Err() != nil {
			return
		}
	}
}

// congested writes 5 MB a second for 10 s. That is twice what the line of the drained far server carries.
func congested(ctx context.Context, c *cluster) (result, error) {
	if err := c.prepare(ctx, nearLink, shape{150 * ms, 20 * mbit}); err != nil {
		return result{}, err
	}
	if err := c.drain(ctx, far); err != nil {
		return result{}, err
	}
	before, err := c.elections(ctx, far)
	if err != nil {
		return result{}, err
	}
	var large, small puts
	var running sync.WaitGroup
	ticks := time.Tick(50 * ms)
	for i := range 400 { // the small puts go on while the far server catches up
		<-ticks
		if i < 200 {
			running.Go(func() { large.put(ctx, c, fmt.Sprint("large", i), 250e3, timeout) })
		}
		running.Go(func() { small.put(ctx, c, fmt.Sprint("small", i), 100, timeout) })
	}
	running.Wait()
	after, err := c.elections(ctx, far)
	failed := len(large.failures) + len(small.failures)
	return result{
		figures: fmt.Sprintf("the far server won %d elections; %d puts failed; the slowest small one took %v", after-before, failed, small.longest.Round(ms)),
		goal:    "no election, no failure",
		met:     after == before && failed == 0,
	}, err
}

// catchUp times the far server from its start until it has received what it has missed, and is ready.
func catchUp(ctx context.Context, c *cluster) (result, error) {
	if err := c.prepare(ctx, nearLink, shape{80 * ms, 100 * mbit}); err != nil {
		return result{}, err
	}
	c.stop(far, syscall.SIGTERM)
	if err := c.fill(ctx, *count*10, 100e3); err != nil {
		return result{}, err
	}
	began, before := time.Now(), c.net.received(far)
	megabytes := func() int { return int((c.net.received(far) - before) / 1e6) }
	if err := c.start(far); err != nil {
		return result{}, err
	}
	err := until(ctx, func() error {
		if megabytes() < *count {
			return errors.New("the far server has not received all")
		}
		return c.ready(ctx, far)
	})
	if err != nil {
		return result{}, err
	}
	took := time.Since(began).Round(100 * ms)
	return compareWithEtcd(result{figures: fmt.Sprintf("%v; %d MB received", took, megabytes())}, took)
}

// compareWithEtcd keeps etcd's time, or adds the ratio to it. Without a run of etcd there is no goal.
func compareWithEtcd(r result, took time.Duration) (result, error) {
	file := filepath.Join(*results, fmt.Sprintf("etcd-%d-%g.time", *count, *loss))
	if *name == "etcd" {
		return r, os.WriteFile(file, []byte(took.String()), 0o600)
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return r, nil
	}
	reference, parseErr := time.ParseDuration(string(text))
	ratio := took.Seconds() / reference.Seconds()
	r.figures += fmt.Sprintf("; %.2f of etcd's time", ratio)
	r.goal = "1.1 of etcd's time"
	r.met = ratio <= 1.1
	return r, errors.Join(err, parseErr)
}
