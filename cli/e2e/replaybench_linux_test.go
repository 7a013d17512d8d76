package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

const (
	shortRun  = 5    // steps
	pageBytes = 4000 // 2,000 of them fit into a journal
	cpuPairs  = 5
)

// TestReplayBench is make bench NAME=replay.
func TestReplayBench(t *testing.T) {
	testenv.Bench(t, "replay")
	t.Setenv(lots.FlowsEnv, "1")
	runRows(t, map[string]func(*lotsCluster){
		"steps": benchSteps, "signals": benchSignals, "arguments": benchArguments, "branches": benchBranches,
		"short": benchShortRuns, "waiting": benchWaitingResidents,
	})
}

// A costed is a trial with a way to read the CPU time of all that takes part in it.
type costed struct {
	load trial
	cpu  func() time.Duration
}

func (c *lotsCluster) cpu() time.Duration { return cpuOf(c.t, c.nodes...) }

// compareCPU is compare for the CPU time of an operation.
func (c *lotsCluster) compareCPU(a, b costed) (ratio float64, costs string) {
	micros := func(side costed) float64 {
		before := side.cpu()
		done := side.load()
		return float64((side.cpu() - before).Microseconds()) / float64(done)
	}
	a.load()
	b.load()
	var as, bs, ratios []float64
	for i := range testenv.Rounds(c.t, cpuPairs) {
		as, bs = append(as, micros(a)), append(bs, micros(b))
		ratios = append(ratios, as[i]/bs[i])
	}
	return median(ratios), fmt.Sprintf("%.2f (%.0f µs to %.0f µs; pairs %.2f to %.2f)", median(ratios), median(as), median(bs), slices.Min(ratios), slices.Max(ratios))
}

// inSequence makes runs of a plan, one after the other, until they have taken so many steps.
func (c *lotsCluster) inSequence(flow workflow.Workflow[lots.Plan, int], plan lots.Plan, steps int) costed {
	ctx, on := c.t.Context(), typed.Client(c.clients[0])
	return costed{cpu: c.cpu, load: func() (done int) {
		for ; done < steps; done += plan.Steps {
			key := strconv.FormatInt(lastRun.Add(1), 10)
			c.must(flow.Start(ctx, on, key, plan))
			for i := 0; flow == lots.Listen && i < plan.Steps; i++ {
				c.must(lots.Note.Send(ctx, on, key, strings.Repeat("x", plan.Bytes)))
			}
			bytes, err := flow.Result(ctx, on, key)
			c.must(err)
			if bytes != plan.Steps*plan.Bytes {
				c.t.Fatalf("run %s has read %d bytes in %d steps of %d", key, bytes, plan.Steps, plan.Bytes)
			}
		}
		return done
	}}
}

// compareWithShortRuns holds a step of a long plan to twice the CPU time of one in a short run with small arguments.
func (c *lotsCluster) compareWithShortRuns(what string, flow workflow.Workflow[lots.Plan, int], long lots.Plan) {
	const steps = 1000 // of a trial, at least
	short := lots.Plan{Steps: shortRun, Bytes: long.Bytes}
	ratio, costs := c.compareCPU(c.inSequence(flow, long, steps), c.inSequence(flow, short, steps))
	bar(c.t, ratio <= 2, "CPU of a step in a resident run %s, to one in a run of %d: %s; goal 2", what, shortRun, costs)
}

func benchSteps(c *lotsCluster) {
	for _, steps := range []int{100, workflow.MaxSteps} {
		c.compareWithShortRuns(fmt.Sprintf("of %d tasks of 4 kB", steps), lots.Pages, lots.Plan{Steps: steps, Bytes: pageBytes})
	}
}

func benchSignals(c *lotsCluster) {
	c.compareWithShortRuns("of 1000 signals of 4 kB", lots.Listen, lots.Plan{Steps: 1000, Bytes: pageBytes})
}

func benchArguments(c *lotsCluster) {
	c.compareWithShortRuns("of 100 tasks with arguments of 250 kB", lots.Pages, lots.Plan{Steps: 100, Bytes: pageBytes, Padding: strings.Repeat("x", 250_000)})
}

func benchBranches(c *lotsCluster) {
	const jobs, runs = 200, 3
	ctx, on := c.t.Context(), typed.Client(c.clients[0])
	runsOf := func(flow workflow.Workflow[int, int]) costed {
		return costed{cpu: c.cpu, load: func() int {
			for range runs {
				key := strconv.FormatInt(lastRun.Add(1), 10)
				c.must(flow.Start(ctx, on, key, jobs))
				if steps, err := flow.Result(ctx, on, key); steps != 3*jobs {
					c.t.Fatalf("run %s has done %d steps: %v", key, steps, err)
				}
			}
			return runs
		}}
	}
	ratio, costs := c.compareCPU(runsOf(lots.Pool), runsOf(lots.Family))
	bar(c.t, ratio <= 1.5, "CPU of %d resident branches of three tasks, eight at a time, to as many children: %s; goal 1.5", jobs, costs)
}

// benchShortRuns allows 5 % for noise, as make bench NAME=release does.
func benchShortRuns(c *lotsCluster) {
	released := startLotsOf(c.t, testenv.Program(c.t, "released-lots", "make bench NAME=replay"), "")
	for _, flow := range []workflow.Workflow[lots.Job, lots.Job]{lots.Count, lots.ResidentCount} {
		ratio, costs := c.compareCPU(costed{c.runsOf(flow, runCallers), c.cpu}, costed{released.runsOf(flow, runCallers), released.cpu})
		bar(c.t, ratio <= 1.05, "CPU of a run of three tasks (%s), to the last release: %s; goal 1.05", flow.Name, costs)
	}
}

// benchWaitingResidents measures while the runs arrive, since idle functions leave a crowded node within seconds.
func benchWaitingResidents(c *lotsCluster) {
	const samples, goal = 20, 256 << 20
	runs := testenv.Count(c.t, 100_000)
	before := c.liveMemory()
	grown := 0
	for sample := range samples {
		c.all(runs/samples, func(ctx context.Context, on typed.Caller, i int) error {
			key := fmt.Sprintf("%02d-%07d", sample, i)
			return persist(ctx, func(ctx context.Context) error { return lots.ResidentAwait.Start(ctx, on, key, lots.None{}) })
		})
		grown = max(grown, (c.liveMemory()-before)/len(c.nodes))
	}
	bar(c.t, grown <= goal, "most heap and stacks that %d waiting resident runs add to a node: %d MiB; goal %d MiB", runs, grown>>20, goal>>20)
}
