package main

import (
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
	"github.com/ringcore/ringcore/typed"
)

var slowQuery = effort{Takes: 5 * time.Millisecond}

// electLeaders uses every partition of both services.
func electLeaders(c *local.Cluster) error {
	for i := range 16 * partitions {
		_, err := add.Do(ctx, typed.Client(c.Client), strconv.Itoa(i), effort{})
		if err = errors.Join(err, put(c, i)); err != nil {
			return err
		}
	}
	return nil
}

func put(c *local.Cluster, i int) error {
	return c.Client.Put(ctx, "default", []byte(strconv.Itoa(i)), []byte("value"), client.WriteOptions{})
}

// measureQueries is the one row whose callers wait for their answers.
func measureQueries(c *local.Cluster) ([]local.Figure, error) {
	if err := electLeaders(c); err != nil {
		return nil, err
	}
	var answered atomic.Int64
	var callers sync.WaitGroup
	began := time.Now()
	for caller := range 64 {
		callers.Go(func() {
			for time.Since(began) < *length {
				if _, err := count.Do(ctx, typed.Client(c.Client), strconv.Itoa(caller), slowQuery); err == nil {
					answered.Add(1)
				}
			}
		})
	}
	callers.Wait()
	return []local.Figure{local.AtLeast("queries a second", float64(answered.Load())/time.Since(began).Seconds(), 9000)}, nil
}

// putsBesideQueries sends the queries over HTTP, so that they share the nodes' connections with consensus.
type putsBesideQueries struct {
	computes bool // they then ask for three times what the cores can do, so some are refused, and puts wait for a core
}

func (p putsBesideQueries) measure(c *local.Cluster) ([]local.Figure, error) {
	const putRate = 100
	query := effort{Takes: slowQuery.Takes, Computes: p.computes}
	queryRate := 2000.0
	if p.computes {
		queryRate = 3 * float64(runtime.NumCPU()) / query.Takes.Seconds()
	}
	if err := electLeaders(c); err != nil {
		return nil, err
	}
	usual := offer(putRate, *length, func(i int) error { return put(c, i) })
	before, err := elections(c)
	if err != nil {
		return nil, err
	}
	var puts, queries outcomes
	var loads sync.WaitGroup
	loads.Go(func() { puts = offer(putRate, *length, func(i int) error { return put(c, i) }) })
	loads.Go(func() {
		queries = offer(queryRate, *length, func(i int) error { return post(c, count.Name, strconv.Itoa(i%1000), query) })
	})
	loads.Wait()
	after, err := elections(c)
	answered := local.Figure{Name: "answered queries, %", Value: queries.percent(outcome.succeeded)}
	latency := local.Figure{Name: "p99 of puts, ms", Value: puts.p99()}
	if !p.computes {
		answered = local.AtLeast(answered.Name, answered.Value, 100)
		latency = local.AtMost(latency.Name, latency.Value, 2*usual.p99())
	}
	return []local.Figure{
		answered,
		local.AtLeast("successful puts, %", puts.percent(outcome.succeeded), 100),
		local.AtMost("elections", after-before, 0),
		{Name: "p99 of puts alone, ms", Value: usual.p99()},
		latency,
	}, err
}

var electionsMetric = regexp.MustCompile(`(?m)^ringcore_exact_elections_total\S* (\S+)$`)

func elections(c *local.Cluster) (sum float64, _ error) {
	for i := range nodes {
		metrics, err := c.Get(local.AdminURL(i) + "/metrics")
		if err != nil {
			return 0, err
		}
		match := electionsMetric.FindSubmatch(metrics)
		if match == nil {
			return 0, fmt.Errorf("no metric matches %s", electionsMetric)
		}
		n, err := strconv.ParseFloat(string(match[1]), 64)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}
