//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
)

// cost is that of one query, for all nodes together.
type cost struct {
	cpu, seconds float64 // the medians; cpu is without what the nodes use at rest
	heldMiB      float64 // the most by which their live heaps have grown during a query
}

func (c cost) figures(name string) []local.Figure {
	return []local.Figure{
		{Name: name + ": CPU, ms", Value: 1000 * c.cpu},
		{Name: name + ": time, ms", Value: 1000 * c.seconds},
		{Name: name + ": MiB held", Value: c.heldMiB},
	}
}

func used(c *local.Cluster, path string) (sum usage, _ error) {
	for i := range nodes {
		var u usage
		if err := c.GetJSON(local.HandlerURL(c.First+i)+path, &u); err != nil {
			return usage{}, err
		}
		sum = usage{CPU: sum.CPU + u.CPU, Live: sum.Live + u.Live}
	}
	return sum, nil
}

// during returns the nodes' CPU and the time that do takes, in seconds.
func during(c *local.Cluster, do func() error) (cpu, seconds float64, _ error) {
	before, errBefore := used(c, "")
	began := time.Now()
	err := do()
	seconds = time.Since(began).Seconds()
	after, errAfter := used(c, "")
	return (after.CPU - before.CPU).Seconds(), seconds, errors.Join(errBefore, err, errAfter)
}

// awaitRest waits until the nodes have flushed their writes, and returns the share of a core that they then use.
func awaitRest(c *local.Cluster) (share float64, _ error) {
	const most = 0.1
	err := local.Eventually("nodes at rest", func() error {
		cpu, seconds, err := during(c, func() error { time.Sleep(3 * time.Second); return nil })
		share = cpu / seconds
		if err == nil && share > most {
			return fmt.Errorf("they use %.2f cores", share)
		}
		return err
	})
	return share, err
}

func measureScan(c *local.Cluster, s scan) (cost, error) {
	if err := s.run(c); err != nil { // it fills the caches
		return cost{}, err
	}
	atRest, err := awaitRest(c)
	if err != nil {
		return cost{}, err
	}
	var cpus, times []float64
	for range rounds {
		cpu, seconds, err := during(c, func() error { return s.run(c) })
		if err != nil {
			return cost{}, err
		}
		cpus, times = append(cpus, cpu-atRest*seconds), append(times, seconds)
	}
	held, err := measureHeap(c, s)
	return cost{cpu: quantile(cpus, 0.5), seconds: quantile(times, 0.5), heldMiB: held}, err
}

// measureHeap has the nodes collect their garbage again and again during queries. That costs CPU, so it has queries of its own.
func measureHeap(c *local.Cluster, s scan) (mib float64, _ error) {
	_, errOfFirst := used(c, collectPath) // pools last for two collections
	before, err := used(c, collectPath)
	if err := errors.Join(errOfFirst, err); err != nil {
		return 0, err
	}
	most := before.Live
	err = beside(c, s, func() error {
		u, err := used(c, collectPath)
		most = max(most, u.Live)
		return err
	})
	return float64(most-before.Live) / (1 << 20), err
}

// beside calls do again and again, while queries follow each other for some seconds.
func beside(c *local.Cluster, s scan, do func() error) error {
	ended := make(chan error, 1)
	go func() {
		var err error
		for began := time.Now(); err == nil && time.Since(began) < 5*time.Second; {
			err = s.run(c)
		}
		ended <- err
	}()
	for len(ended) == 0 {
		if err := do(); err != nil {
			return errors.Join(err, <-ended)
		}
	}
	return <-ended
}

// measurePuts has one caller put keys, first alone and then beside searches. No put may fail.
func measurePuts(c *local.Cluster) ([]local.Figure, error) {
	var waits []float64
	put := func() error {
		began := time.Now()
		err := c.Client.Put(context.Background(), "default", fmt.Append(nil, "key-", len(waits)), []byte("value"), client.WriteOptions{})
		waits = append(waits, 1000*time.Since(began).Seconds())
		return err
	}
	for range 1000 {
		if err := put(); err != nil {
			return nil, err
		}
	}
	alone := waits
	waits = nil
	if err := beside(c, findRare, put); err != nil {
		return nil, err
	}
	return []local.Figure{
		{Name: "a put alone: median, ms", Value: quantile(alone, 0.5)},
		{Name: "a put alone: p99, ms", Value: quantile(alone, 0.99)},
		{Name: "a put beside Find: median, ms", Value: quantile(waits, 0.5)},
		{Name: "a put beside Find: p99, ms", Value: quantile(waits, 0.99)},
		local.AtMost("a put beside Find: longest, ms", quantile(waits, 1), 1000),
	}, nil
}

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)-1))]
}
