//go:build linux && (amd64 || arm64)

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"

	"github.com/ringcore/ringcore/tools/bench/sustained/internal/services"
	"github.com/ringcore/ringcore/typed"
)

// engine runs workflows: Ringcore, or DBOS.
type engine struct {
	kept  store // writes ended runs that outlast the benchmark
	brief func(ctx context.Context, id string) (steps int, _ error)
	late  func(ctx context.Context) (seconds float64, _ error) // how far the removal of brief runs is behind
}

// runID is new each time, and sorts like its key.
func runID(key string) string { return key + rand.Text() }

// keptRuns is how many runs make up the row's data. Each stores its text twice, and ageing adds runs.
func (t *trial) keptRuns() int { return int(float64(t.records()) / 2 / (1 + *age)) }

func (t *trial) agedEngine(ctx context.Context) (engine, error) {
	if t.build.isPeer() {
		return t.agedDBOS(ctx)
	}
	c, err := t.newCluster(ctx, *nodeCount)
	if err != nil {
		return engine{}, err
	}
	on := typed.Client(c.client)
	e := engine{
		kept: store{c.nodes, t.keptRuns(), 1, func(ctx context.Context, keys ...string) error {
			return services.Kept.Start(ctx, on, runID(keys[0]), text())
		}},
		brief: func(ctx context.Context, id string) (int, error) {
			if err := services.Brief.Start(ctx, on, id, 0); err != nil {
				return 0, err
			}
			return services.Brief.Result(ctx, on, id)
		},
		late: func(ctx context.Context) (float64, error) {
			sum, err := c.metric(ctx, `timers_overdue_seconds{service="flows"}`)
			return sum / float64(len(c.nodes)), err
		},
	}
	return e, t.prepare(ctx, e.kept, *age)
}

// dbosProcesses is extra memory for DBOS and the processes of PostgreSQL, which do not shrink with the scale.
const dbosProcesses = 128 << 20

func (t *trial) agedDBOS(ctx context.Context) (engine, error) {
	s, peer, err := t.newPeer(ctx)
	if err != nil {
		return engine{}, err
	}
	s.servers[0].memory += dbosProcesses
	e := engine{
		kept: store{s.servers, t.keptRuns(), s.batch, func(ctx context.Context, keys ...string) error {
			ids := make([]string, len(keys))
			for i, k := range keys {
				ids[i] = runID(k)
			}
			return s.write(ctx, ids...)
		}},
		brief: func(_ context.Context, id string) (steps int, err error) {
			err = peer.Call("Runs.Brief", id, &steps)
			return steps, err
		},
		late: func(context.Context) (seconds float64, err error) {
			err = peer.Call("Runs.Late", true, &seconds)
			return seconds, err
		},
	}
	if err := t.prepare(ctx, e.kept, *age); err != nil {
		return e, err
	}
	return e, peer.Call("Runs.Settle", true, new(bool))
}

// randomRuns starts runs between the kept ones.
func (t *trial) randomRuns(ctx context.Context) error {
	const mostOperations = 6.7
	return t.runs(ctx, mostOperations, store.anyKey)
}

// ascendingRuns starts each run behind all others, as with keys that begin with the time.
func (t *trial) ascendingRuns(ctx context.Context) error {
	const mostOperations = 3
	var last atomic.Int64
	return t.runs(ctx, mostOperations, func(kept store) string { return key(kept.records + int(last.Add(1))) })
}

// runs starts runs beside ended ones. It measures once the first of them are being removed.
func (t *trial) runs(ctx context.Context, mostOperations float64, nextKey func(kept store) string) error {
	e, err := t.agedEngine(ctx)
	if err != nil {
		return err
	}
	_, each, err := t.sustain(ctx, e.kept.servers, warmUp()+services.Keep, max(*length, 2*services.Keep), func(ctx context.Context) error {
		steps, err := e.brief(ctx, runID(nextKey(e.kept)))
		if err == nil && steps != 3 {
			return fmt.Errorf("a run has counted %d of 3 steps", steps)
		}
		return err
	})
	if err != nil {
		return err
	}
	t.goal(each.operations() <= mostOperations, "at most %g operations for a run", mostOperations)
	late, err := e.late(ctx)
	t.printf("removals are %.0f s late", late)
	return err
}
