//go:build linux

// Command find is make bench NAME=find. It measures a search among many kept runs on three nodes of this binary, against
// the List of a release that reads each run.
//
// It exits with 1 if a goal is missed, and with 2 if it cannot measure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

const (
	nodes    = 3
	baseRuns = 100_000 // of the comparison with the release
	matches  = 10      // all among the first baseRuns
	rounds   = 5
)

var (
	against = flag.String("against", "", "this program, built on the release whose List is compared")
	count   = flag.Int("count", baseRuns, "runs; more than 100,000 are measured too")
)

func main() { local.Main(node, nodes, []local.Row{{Name: "find", Measure: measure}}) }

func measure(c *local.Cluster) ([]local.Figure, error) {
	released, err := measureRelease()
	if err != nil {
		return nil, fmt.Errorf("the release: %w", err)
	}
	if err := startRuns(c, 0, baseRuns); err != nil {
		return nil, err
	}
	list, errOfList := measureScan(c, listRare)
	find, errOfFind := measureScan(c, findRare)
	puts, errOfPuts := measurePuts(c)
	if err := errors.Join(errOfList, errOfFind, errOfPuts); err != nil {
		return nil, err
	}
	figures := slices.Concat(released.figures("the release's List"), list.figures("List"), find.figures("Find"), puts)
	figures = append(figures, local.AtMost("Find: percent of the release's CPU", 100*find.cpu/released.cpu, 20))
	if *count <= baseRuns {
		return figures, nil
	}
	more, err := measureGrowth(c, find)
	return append(figures, more...), err
}

func measureRelease() (_ cost, err error) {
	if *against == "" {
		return cost{}, errors.New("there is none to compare with: use make bench NAME=find")
	}
	c := &local.Cluster{Program: *against, First: nodes}
	defer func() { err = errors.Join(err, c.Stop()) }()
	if err := c.Start(nodes, client.Config{}); err != nil {
		return cost{}, err
	}
	if err := startRuns(c, 0, baseRuns); err != nil {
		return cost{}, err
	}
	return measureScan(c, listRare)
}

// measureGrowth adds runs, and compares a search with one among baseRuns.
func measureGrowth(c *local.Cluster, base cost) ([]local.Figure, error) {
	if err := startRuns(c, baseRuns, *count); err != nil {
		return nil, err
	}
	find, err := measureScan(c, findRare)
	if err != nil {
		return nil, err
	}
	const leastMiB = 16 // the nodes' heaps vary by some MiB
	times := float64(*count) / baseRuns
	name := fmt.Sprint("Find in ", *count)
	return append(find.figures(name),
		local.AtMost(name+": times the CPU", find.cpu/base.cpu, 1.5*times),
		local.AtMost(name+": MiB more held", find.heldMiB-base.heldMiB, leastMiB)), nil
}

// startRuns starts the runs with these numbers. Each completes in its first turn.
func startRuns(c *local.Cluster, from, to int) error {
	const callers = 64
	errs := make([]error, callers)
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			for i := from + caller; i < to && errs[caller] == nil; i += callers {
				flow, customer := order, fmt.Sprint("customer-", i%5000)
				if i < baseRuns && i%(baseRuns/matches) == 0 {
					flow, customer = refund, rareCustomer
				}
				errs[caller] = local.Eventually("a start", func() error {
					return flow.Start(context.Background(), typed.Client(c.Client), fmt.Sprint("order-", i), customer)
				})
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// scan is a query for the rare runs.
type scan func(context.Context, typed.Caller) ([]typed.Item[workflow.Status], error)

func listRare(ctx context.Context, on typed.Caller) ([]typed.Item[workflow.Status], error) {
	return workflow.List(refund.Service).All(ctx, on, workflow.Filter{Workflow: refund.Name})
}

func (s scan) run(c *local.Cluster) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	found, err := s(ctx, typed.Client(c.Client))
	if err == nil && len(found) != matches {
		return fmt.Errorf("the query has found %d runs, and not %d", len(found), matches)
	}
	return err
}
