package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes"
)

// mill is a cluster with a service whose calls fail, queue up and are marked as a test wishes.
type mill struct {
	*testcluster.Cluster
	t    *testing.T
	down atomic.Bool // the system that grind, sift and weigh depend on
}

var (
	millOrder = typed.Command[string, nothing]{Service: "mill", Name: "order"}
	millWeigh = typed.Command[nothing, nothing]{Service: "mill", Name: "weigh"}
	millShrug = typed.Command[typed.Failure, nothing]{Service: "mill", Name: "shrug"}
	millGrind = typed.Task[nothing, nothing]{Service: "mill", Name: "grind"}
	millSift  = typed.Task[nothing, nothing]{Service: "mill", Name: "sift", Retry: typed.Retry{Tries: 1}, Else: millShrug}
	millSell  = typed.Task[nothing, nothing]{Service: "mill", Name: "sell", Retry: typed.Retry{Tries: 1}, Else: millShrug}
	millPoll  = typed.Task[nothing, nothing]{Service: "mill", Name: "poll"}
	millBake  = typed.Task[nothing, nothing]{Service: "mill", Name: "bake", AtOnce: 1}

	errSoldOut = typed.NewError("sold_out", 409)
	errNoWind  = errors.New("no wind")
)

const bakingTime = 10 * time.Second

func millStory(t *testing.T, nodes int, cfg node.Config, f func(*mill)) {
	m := new(mill)
	try := func() (nothing, error) {
		if m.down.Load() {
			return nothing{}, errNoWind
		}
		return nothing{}, nil
	}
	task := func(context.Context, typed.Run, nothing) (nothing, error) { return try() }
	service := typed.Service("mill",
		millOrder.By(takeMillOrder), millGrind.By(task), millSift.By(task),
		millWeigh.By(func(tx *vnodes.Tx, _ nothing) (nothing, error) {
			tx.CountRun("bread", "completed")
			return try()
		}),
		millShrug.By(func(*vnodes.Tx, typed.Failure) (nothing, error) { return nothing{}, nil }),
		millSell.By(func(context.Context, typed.Run, nothing) (nothing, error) { return nothing{}, errSoldOut }),
		millPoll.By(func(context.Context, typed.Run, nothing) (nothing, error) {
			return nothing{}, typed.RetryAfter(errNoWind, 5*time.Second)
		}),
		millBake.By(func(ctx context.Context, _ typed.Run, _ nothing) (nothing, error) {
			ctx, cancel := context.WithTimeout(ctx, bakingTime)
			defer cancel()
			<-ctx.Done()
			return nothing{}, nil
		}))
	cfg.WithoutKV = true
	story(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		m.Cluster = c
		m.t = t
		f(m)
	}, testcluster.Services(service))
}

func takeMillOrder(tx *vnodes.Tx, what string) (none nothing, err error) {
	for _, task := range []typed.Task[nothing, nothing]{millGrind, millSift, millSell, millPoll, millBake} {
		if task.Name == what {
			return none, task.Start(tx, none)
		}
	}
	switch what {
	case "timer":
		err = millWeigh.At(tx, what, tx.Now(), none)
	case "message":
		err = millWeigh.Send(tx, "scales", none)
	case "mark":
		tx.Put(tx.Key(), []byte("{}"))
		tx.MarkRun("bread", "failed", "grind", tx.Now().Add(time.Hour))
	case "unmark":
		tx.Put(tx.Key(), []byte("{}"))
		tx.UnmarkRun()
	case "purge":
		tx.Purge()
	default:
		tx.At(what, tx.Now().Add(time.Hour), make([]byte, 1<<20))
	}
	return none, err
}

func (m *mill) order(what string, keys ...string) {
	m.t.Helper()
	for _, key := range keys {
		_, err := millOrder.Do(m.t.Context(), m.Node(0), key, what)
		m.Must(err)
	}
}

// sumOf adds up the series of a metric over all nodes. labels are like "method=grind".
func sumOf(c *testcluster.Cluster, name string, labels ...string) (sum float64) {
	for _, n := range c.Nodes() {
		for _, metric := range n.Admin().Metrics() {
			differs := func(label string) bool {
				key, value, _ := strings.Cut(label, "=")
				return metric.Labels[key] != value
			}
			if metric.Name == name && !slices.ContainsFunc(labels, differs) {
				sum += metric.Value
			}
		}
	}
	return sum
}

// countingTime is how long gauges and warnings may lag.
const countingTime = 30 * time.Second

func awaitSum(t *testing.T, c *testcluster.Cluster, want float64, name string, labels ...string) {
	t.Helper()
	testcluster.Within(t, countingTime, fmt.Sprint(name, labels, " is ", want), func() error {
		if got := sumOf(c, name, labels...); got != want {
			return fmt.Errorf("it is %v", got)
		}
		return nil
	})
}

// awaitWarnings waits until status has all the words in its warnings, or no warning if there are no words.
func awaitWarnings(t *testing.T, c *testcluster.Cluster, limit time.Duration, words ...string) {
	t.Helper()
	testcluster.Within(t, limit, fmt.Sprintf("the warnings are %q", words), func() error {
		s, err := c.Node(0).Admin().Status(t.Context())
		if err != nil || len(words) == 0 && len(s.Warnings) > 0 {
			return fmt.Errorf("%q, %v", s.Warnings, err)
		}
		return testcluster.Mentions(strings.Join(s.Warnings, "\n"), words...)
	})
}

func TestFailingMethodsShowThroughARestart(t *testing.T) {
	millStory(t, 1, node.Config{}, func(m *mill) {
		t, c := m.t, m.Cluster
		m.down.Store(true)
		m.order("grind", "a", "b", "c")
		m.order("timer", "a")
		m.order("message", "a")
		_, err := millWeigh.Do(t.Context(), c.Node(0), "a", nothing{})
		c.WantError(err, "no wind")
		failing := []string{"task grind keeps failing", "timer weigh keeps failing", "message weigh keeps failing", "no wind", "service pending mill"}
		awaitWarnings(t, c, time.Minute+countingTime, failing...)
		if tries := sumOf(c, "deferred_tries_total", "method=grind", "result=failed"); tries < 3*6 {
			t.Errorf("three tasks have failed %v times in a minute", tries)
		}
		awaitSum(t, c, 0, "workflow_runs_total") // none of these commands was committed

		n := c.Node(0)
		c.Kill(n)
		c.Restart(n)
		awaitWarnings(t, c, countingTime, failing...)
		awaitSum(t, c, 3, "deferred_retrying", "kind=task", "method=grind")

		m.down.Store(false)
		awaitWarnings(t, c, 3*time.Minute)
		awaitSum(t, c, 3, "deferred_tries_total", "method=grind", "result=ok")
		awaitSum(t, c, 0, "deferred_failing_seconds")
		awaitSum(t, c, 2, "workflow_runs_total", "workflow=bread", "outcome=completed")
	})
}

func TestTasksWithOneTryShowAndRefusalsDoNot(t *testing.T) {
	millStory(t, 1, node.Config{}, func(m *mill) {
		t, c := m.t, m.Cluster
		m.down.Store(true)
		m.order("poll", "a")
		for range 8 {
			m.order("sift", "a")
			m.order("sell", "a")
			time.Sleep(10 * time.Second)
		}
		awaitWarnings(t, c, 0, "task sift keeps failing")
		awaitSum(t, c, 8, "deferred_tries_total", "method=sell", "result=refused")
		m.down.Store(false)
		m.order("sift", "a")
		awaitWarnings(t, c, countingTime)
	})
}

func TestQueueWarnsOnlyWhileItGrows(t *testing.T) {
	millStory(t, 1, node.Config{}, func(m *mill) {
		t, c := m.t, m.Cluster
		for range 22 {
			m.order("bake", "a", "b", "c")
			time.Sleep(bakingTime)
		}
		awaitWarnings(t, c, 0, "queue of the task bake grows", "AtOnce")
		awaitWarnings(t, c, 2*time.Minute+countingTime)
		if waiting, oldest := sumOf(c, "deferred_waiting", "method=bake"), sumOf(c, "deferred_oldest_seconds", "method=bake"); waiting < 20 || oldest < 120 {
			t.Errorf("%v tasks wait, the oldest for %v s", waiting, oldest)
		}
		if took := sumOf(c, "deferred_try_seconds", "method=bake"); took < 21*bakingTime.Seconds() {
			t.Errorf("the tries have taken %v s", took)
		}
	})
}

func TestBacklogWarnsAtHalf(t *testing.T) {
	millStory(t, 1, node.Config{}, func(m *mill) {
		for i := range 31 {
			m.order(fmt.Sprint("sack ", i), "a")
		}
		time.Sleep(countingTime)
		awaitWarnings(m.t, m.Cluster, 0)
		m.order("last sack", "a")
		awaitWarnings(m.t, m.Cluster, countingTime, "service mill", "50% full")
		m.order("purge", "a")
		awaitWarnings(m.t, m.Cluster, countingTime)
		awaitSum(m.t, m.Cluster, 0, "deferred_backlog_ratio")
	})
}

func TestMarksOfRunsStayWithTheirKeys(t *testing.T) {
	millStory(t, 3, node.Config{}, func(m *mill) {
		t, c := m.t, m.Cluster
		want := func(runs int) {
			t.Helper()
			awaitSum(t, c, float64(runs), "workflow_runs_stuck", "workflow=bread", "state=failed", "method=grind")
			awaitWarnings(t, c, countingTime, fmt.Sprintf("grind ran out of tries (%d)", runs), "ringcore workflow retry mill --state failed")
		}
		m.order("mark", "a", "a", "b", "c", "d")
		m.order("unmark", "e")
		want(4)
		awaitSum(t, c, 0, "timers_pending")
		dir := t.TempDir() + "/backup"
		c.Must(c.TryBackup(c.Node(0), dir, ""))

		nodes := c.Nodes()
		leader := c.LeaderOf("mill", "", "a")
		c.Kill(leader)
		want(4)
		for _, n := range c.Nodes() {
			c.Kill(n)
		}
		c.Recover(nodes...)
		want(4)
		c.Resize(16)
		want(4)

		m.order("unmark", "a")
		m.order("purge", "b")
		m.order("mark", "e")
		want(3)
		c.Must(c.TryRestore(c.Node(0), dir))
		time.Sleep(countingTime)
		want(4)
		c.Skip(time.Hour)
		awaitSum(t, c, 0, "workflow_runs_stuck")
	})
}

func TestDeadNodeIsNamedForTombstones(t *testing.T) {
	testenv.SlowUnderRace(t)
	millStory(t, 3, node.Config{CompareEvery: 20 * time.Second}, func(m *mill) {
		t, c := m.t, m.Cluster
		time.Sleep(time.Minute)
		awaitWarnings(t, c, 0)
		dead := c.Node(2)
		c.Kill(dead)
		c.Skip(50 * time.Minute)
		time.Sleep(countingTime)
		awaitWarnings(t, c, 0)
		c.Skip(10 * time.Minute)
		awaitWarnings(t, c, countingTime, "tombstones have not been collected for 1h", "start "+dead.Name()+" again")
		awaitSum(t, c, 2, "tombstones_blocked", "down="+dead.Name())

		c.Restart(dead)
		time.Sleep(2 * time.Minute)
		awaitWarnings(t, c, 0)
		if lag := sumOf(c, "tombstones_lag_seconds") / 3; lag == 0 || lag > 180 {
			t.Errorf("the watermarks lag by %v s", lag)
		}
	})
}
