package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client/load"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

const (
	runCallers = 64
	runSteps   = 3
)

// TestWorkflowsBench is make bench NAME=workflows.
func TestWorkflowsBench(t *testing.T) {
	testenv.Bench(t, "workflows")
	t.Setenv(lots.FlowsEnv, "1")
	rows := map[string]struct {
		program string
		nodes   int
		run     func(*lotsCluster)
	}{
		"dbos":           {"lots", 3, benchDBOS},
		"one-node":       {"lots", 1, benchOneNode},
		"long":           {"lots", 3, benchLongRun},
		"restate":        {"lots", 3, benchRestate},
		"waiting":        {"lots", 3, benchWaiting},
		"worker":         {"remote", 3, benchWorker},
		"worker-restate": {"remote", 3, benchWorkerAgainstRestate},
		"worker-start":   {"remote", 3, benchWorkerStart},
		"idle-workers":   {"remote", 3, benchIdleWorkers},
	}
	for _, name := range chosenRows(t, rows) {
		row := rows[name]
		program := testenv.Program(t, row.program, "make bench NAME=workflows")
		t.Run(name, func(t *testing.T) { row.run(startLotsNodes(t, program, "", row.nodes)) })
	}
}

var lastRun atomic.Int64

// count runs a workflow of so many tasks under a new key, to its end.
func (c *lotsCluster) count(flow workflow.Workflow[lots.Job, lots.Job], steps int) error {
	key := strconv.FormatInt(lastRun.Add(1), 10)
	on := typed.Client(c.clients[0])
	if err := flow.Start(c.t.Context(), on, key, lots.NewJob(key, steps)); err != nil {
		return err
	}
	job, err := flow.Result(c.t.Context(), on, key)
	if err == nil && job.Done != steps {
		err = fmt.Errorf("run %s has counted %d of %d steps", key, job.Done, steps)
	}
	return err
}

func (c *lotsCluster) runs(callers int) trial { return c.runsOf(lots.Count, callers) }

func (c *lotsCluster) runsOf(flow workflow.Workflow[lots.Job, lots.Job], callers int) trial {
	return c.callers(callers, func(_, _ int) error { return c.count(flow, runSteps) })
}

// cpuWithCallers adds this process to the nodes, since a rival's process has its callers too.
func (c *lotsCluster) cpuWithCallers() time.Duration {
	own, err := load.CPUTime(os.Getpid())
	c.must(err)
	return own + c.cpu()
}

// rival is a process of tools/bench/rivals.
type rival struct {
	c        *lotsCluster
	pid      int
	requests io.Writer
	replies  *bufio.Reader
}

func (c *lotsCluster) startRival(name string) rival {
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
	return rival{c: c, pid: cmd.Process.Pid, requests: requests, replies: bufio.NewReader(out)}
}

// runs is what lotsCluster.runs is for Ringcore.
func (r rival) runs(callers int) trial { return r.runsOf(callers, runSteps, serviceTrial) }

// runsOf is a trial in which each caller begins runs for some time, and waits for each.
func (r rival) runsOf(callers, steps int, length time.Duration) trial {
	return func() (done int) {
		_, err := fmt.Fprintln(r.requests, callers, steps, length.Milliseconds())
		r.c.must(err)
		_, err = fmt.Fscanln(r.replies, &done)
		r.c.must(err)
		return done
	}
}

func (r rival) cpu() time.Duration { return cpuOfTree(r.pid) }

// cpuOfTree is the CPU time of a process and of all that descend from it, also of those that have ended.
func cpuOfTree(pid int) (sum time.Duration) {
	const tick = 10 * time.Millisecond
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil { // it has just ended, and counts as its parent's
		return 0
	}
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
	for _, field := range strings.Fields(string(afterName))[11:15] { // utime, stime, cutime, cstime
		ticks, _ := strconv.Atoi(field)
		sum += time.Duration(ticks) * tick
	}
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, thread := range threads {
		children, _ := os.ReadFile(thread)
		for child := range strings.FieldsSeq(string(children)) {
			id, _ := strconv.Atoi(child)
			sum += cpuOfTree(id)
		}
	}
	return sum
}

func benchOneNode(c *lotsCluster) {
	dbos := c.startRival("dbos")
	ratio, costs := c.compareCPU(costed{dbos.runs(runCallers), dbos.cpu}, costed{c.runs(runCallers), c.cpuWithCallers})
	bar(c.t, ratio >= 5, "CPU of a run of three tasks in DBOS on one PostgreSQL, to one node's: %s; goal 5", costs)
}

func benchLongRun(c *lotsCluster) {
	const steps = 1000
	dbos := c.startRival("dbos")
	run := func() int {
		c.must(c.count(lots.ResidentCount, steps))
		return 1
	}
	ratio, costs := c.compareCPU(costed{run, c.cpuWithCallers}, costed{dbos.runsOf(1, steps, serviceTrial), dbos.cpu})
	bar(c.t, ratio <= 1, "CPU of a resident run of %d tasks in turn, to that of DBOS on one PostgreSQL: %s; goal 1", steps, costs)
}

func benchDBOS(c *lotsCluster) {
	dbos := c.startRival("dbos")
	ratio, rates := c.compare(c.runs(runCallers), dbos.runs(runCallers))
	bar(c.t, ratio >= 6, "runs of three tasks by 64 callers, to DBOS on one PostgreSQL: %s; goal 6", rates)
	ratio, rates = c.compare(dbos.runs(1), c.runs(1))
	bar(c.t, ratio <= 0.5, "one caller's latency, to that of DBOS: %s; goal 0.5", rates)
}

func benchRestate(c *lotsCluster) {
	restate := c.startRival("restate")
	ratio, rates := c.compare(c.runs(runCallers), restate.runs(runCallers))
	bar(c.t, ratio >= 15, "runs of three tasks by 64 callers, to three nodes of Restate: %s; goal 15", rates)
	_, rates = c.compare(restate.runs(1), c.runs(1))
	say("one caller's latency, to that of Restate: %s", rates)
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
