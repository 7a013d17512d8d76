package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
	"github.com/ringcore/ringcore/typed"
)

var (
	against = flag.String("against", "", "this program, built on the release with which short tasks are compared")
	rounds  = flag.Int("rounds", 5, "pairs of trials with short tasks")
)

const (
	shortTasks = 30_000 // of a trial
	leastRatio = 0.7
)

// measureShort returns a row that compares the rate of short tasks in so many groups with that of a release. The two clusters
// take turns, and the ratio is the median of the pairs.
func measureShort(groups int) func(*local.Cluster) ([]local.Figure, error) {
	return func(c *local.Cluster) (_ []local.Figure, err error) {
		if *against == "" {
			return nil, errors.New("there is no release to compare with: use make bench NAME=limits")
		}
		released := &local.Cluster{Program: *against, First: nodes}
		defer func() { err = errors.Join(err, released.Stop()) }()
		if err := released.Start(nodes, client.Config{}); err != nil {
			return nil, err
		}
		var own, theirs, ratios []float64
		for round := range *rounds {
			a, errOwn := runShort(c, round, groups)
			b, errTheirs := runShort(released, round, groups)
			if err := errors.Join(errOwn, errTheirs); err != nil {
				return nil, err
			}
			own, theirs, ratios = append(own, a), append(theirs, b), append(ratios, a/b)
		}
		return []local.Figure{
			{Name: "calls a second", Value: median(own)},
			{Name: "the release's calls a second", Value: median(theirs)},
			local.AtLeast("percent of the release's rate", 100*median(ratios), 100*leastRatio),
		}, nil
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// runShort starts the tasks of a trial, and returns how many calls a second the provider has seen until the last.
func runShort(c *local.Cluster, round, groups int) (rate float64, _ error) {
	var calls atomic.Int64
	done := make(chan struct{})
	provider := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if calls.Add(1) == shortTasks {
			close(done)
		}
	}))
	defer provider.Close()

	const callers = 4
	began := time.Now()
	errs := make([]error, callers)
	var starting sync.WaitGroup
	for caller := range callers {
		starting.Go(func() {
			for key := caller; key < shortTasks/eachKey && errs[caller] == nil; key += callers {
				o := spread{URL: provider.URL, First: key * eachKey, Groups: groups}
				_, errs[caller] = startLookups.Do(context.Background(), typed.Client(c.Client), fmt.Sprint(round, "-", key), o)
			}
		})
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	select {
	case <-done:
		return shortTasks / time.Since(began).Seconds(), nil
	case <-time.After(5 * time.Minute):
		return 0, fmt.Errorf("the provider has seen %d of %d calls in five minutes", calls.Load(), shortTasks)
	}
}
