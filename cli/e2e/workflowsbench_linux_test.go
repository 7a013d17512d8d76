package e2e

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

const (
	runCallers = 64
	runSteps   = 3
)

// TestWorkflowsBench is make bench NAME=workflows.
func TestWorkflowsBench(t *testing.T) {
	testenv.Bench(t, "workflows")
	t.Setenv(lots.FlowsEnv, "1")
	runRows(t, map[string]func(*lotsCluster){"dbos": benchDBOS, "restate": benchRestate, "replay": benchReplay, "waiting": benchWaiting})
}

var lastRun atomic.Int64

// count runs a workflow of so many tasks under a new key, to its end.
func (c *lotsCluster) count(steps int) (key string, _ error) {
	key = strconv.FormatInt(lastRun.Add(1), 10)
	on := typed.Client(c.clients[0])
	if err := lots.Count.Start(c.t.Context(), on, key, lots.NewJob(key, steps)); err != nil {
		return key, err
	}
	job, err := lots.Count.Result(c.t.Context(), on, key)
	if err == nil && job.Done != steps {
		err = fmt.Errorf("run %s has counted %d of %d steps", key, job.Done, steps)
	}
	return key, err
}

func (c *lotsCluster) runs(callers int) turn {
	return c.callers(callers, func(_, _ int) error {
		_, err := c.count(runSteps)
		return err
	})
}

// startRival starts tools/bench/rivals, and returns what runs is for Ringcore.
func (c *lotsCluster) startRival(name string) (runs func(callers int) turn) {
	cmd := exec.Command(testenv.Program(c.t, "rivals", "make bench NAME=workflows"), name)
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	c.must(err)
	out, err := cmd.StdoutPipe()
	c.must(err)
	c.must(cmd.Start())
	c.t.Cleanup(func() {
		c.must(requests.Close())
		c.must(cmd.Wait())
	})
	replies := bufio.NewReader(out)
	return func(callers int) turn {
		return func() (done int) {
			_, err := fmt.Fprintln(requests, callers, runSteps, serviceTurn.Milliseconds())
			c.must(err)
			_, err = fmt.Fscanln(replies, &done)
			c.must(err)
			return done
		}
	}
}

func benchDBOS(c *lotsCluster) {
	dbos := c.startRival("dbos")
	ratio, rates := c.compare(c.runs(runCallers), dbos(runCallers))
	bar(c.t, ratio >= 6, "runs of three tasks by 64 callers, to DBOS on one PostgreSQL: %s; goal 6", rates)
	ratio, rates = c.compare(dbos(1), c.runs(1))
	bar(c.t, ratio <= 0.5, "one caller's latency, to that of DBOS: %s; goal 0.5", rates)
}

func benchRestate(c *lotsCluster) {
	restate := c.startRival("restate")
	ratio, rates := c.compare(c.runs(runCallers), restate(runCallers))
	bar(c.t, ratio >= 15, "runs of three tasks by 64 callers, to three nodes of Restate: %s; goal 15", rates)
	_, rates = c.compare(restate(1), c.runs(1))
	say("one caller's latency, to that of Restate: %s", rates)
}

// benchReplay takes the times from the journals of runs that have the cluster to themselves.
func benchReplay(c *lotsCluster) {
	const runs, early, late = 51, 3, 100
	micros := make(map[int][]float64)
	for range runs {
		key, err := c.count(late + 2)
		c.must(err)
		status, err := lots.Count.Status().Do(c.t.Context(), typed.Client(c.clients[0]), key, lots.None{})
		c.must(err)
		for _, i := range []int{early, late} {
			took := status.Steps[i+1].Began.Sub(status.Steps[i].Began)
			micros[i] = append(micros[i], float64(took.Microseconds()))
		}
	}
	ratio := median(micros[late]) / median(micros[early])
	bar(c.t, ratio <= 2, "a step with 100 behind it, to one with 3: %.2f (%.0f µs to %.0f µs); goal 2", ratio, median(micros[late]), median(micros[early]))
}

// benchWaiting measures runs that wait for a signal or a timer. An empty cluster runs beside theirs.
func benchWaiting(c *lotsCluster) {
	runs := testenv.Count(c.t, 1_000_000)
	empty := startLots(c.t)
	c.all(runs, func(ctx context.Context, on typed.Caller, i int) error {
		return persist(ctx, func(ctx context.Context) error { return lots.Await.Start(ctx, on, fmt.Sprintf("%07d", i), lots.None{}) })
	})
	time.Sleep(restPause)
	ratio, used := c.cpuBeside(empty)
	bar(c.t, ratio <= 1.2, "CPU with %d waiting runs, to an empty cluster's: %.2f (%v a second); goal 1.2", runs, ratio, used)
	each := (c.liveMemory() - empty.liveMemory()) / runs
	bar(c.t, each <= 200, "heap of a waiting run, its three replicas together: %d B; goal 200 B", each)
}
