package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/remoteflows"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// startWorkers starts one process with so many workers, which all poll the first node. It returns when the cluster lists them.
func (c *lotsCluster) startWorkers(n int) *process {
	uses(c.t, c.node, map[string]int{work.Capability: 1})
	p := &process{t: c.t, name: "workers"}
	p.launch(exec.Command(c.program, "work", strconv.Itoa(n), "http://"+c.node.http))
	c.t.Cleanup(p.kill)
	until(c.t, "all workers poll", func() error {
		var activity admin.ActivityView
		if err := c.node.get("/v1/activity/"+remoteflows.Name, &activity); err != nil || len(activity.Workers) == n {
			return err
		}
		return fmt.Errorf("%d do: %s", len(activity.Workers), p.said())
	})
	return p
}

func benchWorker(c *lotsCluster) {
	worker := c.startWorkers(1)
	withWorker := func() time.Duration { return c.cpu() + cpuOf(c.t, worker) }
	ratio, costs := c.compareCPU(costed{c.runsOf(remoteflows.Count, runCallers), withWorker}, costed{c.runs(runCallers), c.cpu})
	bar(c.t, ratio <= 2, "CPU of a run of three tasks on a worker, to that of one on the nodes: %s; goal 2", costs)
}

func benchWorkerAgainstRestate(c *lotsCluster) {
	c.startWorkers(1)
	restate := c.startRival("restate")
	ratio, rates := c.compare(c.runsOf(remoteflows.Count, runCallers), restate.runs(runCallers))
	bar(c.t, ratio > 1, "runs of three tasks on a worker by 64 callers, to three nodes of Restate: %s; goal over 1", rates)
	_, rates = c.compare(restate.runs(1), c.runsOf(remoteflows.Count, 1))
	say("one caller's latency, to that of Restate: %s", rates)
}

// benchWorkerStart spreads its runs over all partitions, so two of three are led by a node that the worker does not poll.
func benchWorkerStart(c *lotsCluster) {
	const pause = 20 * time.Millisecond // lets the worker become idle
	c.startWorkers(1)
	c.runsOf(remoteflows.Count, runCallers)() // elects the leaders
	on := typed.Client(c.clients[0])
	millis := func(onWorker bool) float64 {
		time.Sleep(pause)
		key, asked := strconv.FormatInt(lastRun.Add(1), 10), time.Now()
		c.must(remoteflows.Begin.Start(c.t.Context(), on, key, onWorker))
		began, err := remoteflows.Begin.Result(c.t.Context(), on, key)
		c.must(err)
		return began.Sub(asked).Seconds() * 1000
	}
	var onWorker, onNode []float64
	for range 20 * testenv.Rounds(c.t, 11) {
		onWorker, onNode = append(onWorker, millis(true)), append(onNode, millis(false))
	}
	bar(c.t, median(onWorker)-median(onNode) <= 5, "from a run's start to its task: %.2f ms on an idle worker (at most %.1f), and %.2f ms on a node; goal 5 ms more",
		median(onWorker), slices.Max(onWorker), median(onNode))
}

// benchIdleWorkers charges the polled node with what all three use beyond an empty cluster beside theirs.
func benchIdleWorkers(c *lotsCluster) {
	const workers = 200
	empty := startLotsOf(c.t, c.program, "")
	c.startWorkers(workers)
	time.Sleep(5 * time.Second) // the starts are over
	window := testenv.Length(c.t, time.Minute)
	own, others := c.cpu(), empty.cpu()
	time.Sleep(window)
	percent := func(used time.Duration) float64 { return 100 * used.Seconds() / window.Seconds() }
	with, without := percent(c.cpu()-own), percent(empty.cpu()-others)
	bar(c.t, with-without < 2, "%d idle workers cost the nodes %.2f %% of a core (%.2f %% to %.2f %%); goal under 2 %%", workers, with-without, with, without)
}
