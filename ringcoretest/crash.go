package ringcoretest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// Package workflow knows these names.
const (
	replayCapability   = "ringcoretest.replay"   // has each turn replayed and compared
	residentCapability = "ringcoretest.resident" // its version is a residence
	heldWarning        = "run_held"
)

// residence is when the function of a workflow with Resident stays in memory.
type residence int

const (
	never residence = iota + 1
	atEachWait
)

const (
	// mostSteps bounds a test whose cost is the square of its steps.
	mostSteps = 500
	// stuckAfter is how much longer than twice its first run a scenario may take in virtual time.
	stuckAfter = 5 * time.Minute
)

// CrashAtEachStep checks that a scenario passes no matter when a node crashes. It first runs the scenario as
// [Simulate] does, and records its steps: the commands, timers, messages and tasks of cfg.Services. Then it repeats
// the scenario in subtests, each with a new cluster:
//
//   - One subtest for each task, in which that task runs twice with the same run.ID (the task's idempotency key). A task
//     with AtMostOnce runs once instead, and fails with typed.ErrMayHaveRun, which the scenario must expect.
//   - One more for each other task that has run on a worker. The worker is killed just before it reports the result,
//     which costs the task a try, and restarts a second later.
//   - Two subtests for each other step. The node that runs the step is killed just before the step commits in the
//     first, and just after it commits in the second. The node restarts a second later. In these subtests, every task
//     also runs twice, unless it has AtMostOnce. Such a task may fail with typed.ErrMayHaveRun when its node is killed.
//
// CrashAtEachStep also checks that workflows are deterministic. Each time that a workflow run makes progress, its
// function is replayed against its history. If a run becomes held (suspended), as it does when a replay differs, the
// test fails at once. After the scenario, each replay is repeated with time.Now set a century ahead, to detect
// workflows that read the real clock.
//
// The first subtest that fails ends the test, and the failure names the step. To repeat that subtest, pass its name to
// go test -run.
//
// A workflow that sets Resident may keep its function in memory while it waits, instead of being replayed (sticky
// execution). If the scenario runs such a workflow, the whole test runs twice. The first time, the function stays in
// memory at every wait, even in a short run. The second time, it never stays in memory and is always replayed, as on a
// node that is short of memory.
//
// Because the scenario runs many times, it must begin by resetting its fakes. It must then start its workers, if it
// has any, make its calls through [Cluster.Client] with t.Context(), wait for the outcome, and check it. It should not
// stop any node itself. If a service has only one replica, the scenario must expect that a command may fail with
// ringcore.ErrMaybe (outcome unknown). A scenario may have at most 500 steps.
//
// All nodes run in the test's process, so a simulated kill does not reset package-level variables as a real crash
// would. If a handler wrongly keeps state in such a variable, the test therefore does not see that state get lost. It
// can detect the mistake only if a command that is repeated after the crash changes the variable a second time, as with
// a counter.
func CrashAtEachStep(t *testing.T, n int, cfg ringcore.Config, scenario func(t *testing.T, c *Cluster)) {
	t.Helper()
	test := crashTest{nodes: n, cfg: cfg, scenario: scenario, residence: atEachWait}
	first := test.runAll(t)
	if !first.hadResident {
		return
	}
	test.residence = never
	if !t.Run("not resident", func(t *testing.T) { test.runAll(t) }) {
		t.Fatal("the scenario passes while its workflows stay in memory, and fails when each turn is a replay: check what their deferred functions do")
	}
}

// runAll runs the scenario without a fault, which it returns, and then in each trial.
func (test *crashTest) runAll(t *testing.T) course {
	t.Helper()
	first := test.run(t, trial{})
	if len(first.steps) == 0 || len(first.steps) > mostSteps {
		t.Fatalf("the scenario has run %d commands and tasks of Config.Services, and CrashAtEachStep takes 1 to %d: "+
			"wait for its outcome, or split it", len(first.steps), mostSteps)
	}
	test.patience = 2*first.took + stuckAfter
	for _, tr := range trialsOf(first.steps) {
		passed := t.Run(tr.name(), func(t *testing.T) { test.run(t, tr) })
		if !passed {
			t.Fatalf("the scenario fails at step %d of %d, %v, %s", tr.number, len(first.steps), tr.step, blows[tr.blow].failure)
		}
	}
	return first
}

var blows = map[testcluster.Blow]struct{ name, failure string }{
	testcluster.RunTwice:   {"twice", "when that runs twice. A task runs at least once: give run.ID to the other system as an idempotency key"},
	testcluster.LoseResult: {"result lost", "when its result is lost. A task with AtMostOnce then fails with typed.ErrMayHaveRun: handle that error"},
	testcluster.KillWorker: {"worker killed", "when its worker dies just before it reports. That costs a try, and the task runs again: " +
		"give run.ID to the other system as an idempotency key"},
	testcluster.KillBefore: {"before commit", "when its node dies just before the commit. The handler then runs again: " +
		"keep all state in tx, and leave other effects to tasks"},
	testcluster.KillAfter: {"after commit", "when its node dies just after the commit. The next leader has only what is in tx, " +
		"and a caller that repeats a command needs an idempotency key"},
}

// trial is one run of a scenario. The zero value has no fault.
type trial struct {
	number int // of the step, from 1
	step   testcluster.Step
	blow   testcluster.Blow
}

func (tr trial) name() string {
	return fmt.Sprintf("step %d %s %s", tr.number, cmp.Or(tr.step.Method, tr.step.Kind), blows[tr.blow].name)
}

// trialsOf puts the tasks first. They run twice in all later trials, which would get the blame for them.
func trialsOf(steps []testcluster.Step) []trial {
	var tasks, commands []trial
	for i, step := range steps {
		switch {
		case step.AtMostOnce:
			tasks = append(tasks, trial{i + 1, step, testcluster.LoseResult})
		case step.OnWorker:
			tasks = append(tasks, trial{i + 1, step, testcluster.RunTwice}, trial{i + 1, step, testcluster.KillWorker})
		case step.IsTask():
			tasks = append(tasks, trial{i + 1, step, testcluster.RunTwice})
		default:
			commands = append(commands, trial{i + 1, step, testcluster.KillBefore}, trial{i + 1, step, testcluster.KillAfter})
		}
	}
	return slices.Concat(tasks, commands)
}

// crashTest is one call of CrashAtEachStep.
type crashTest struct {
	nodes    int
	cfg      ringcore.Config
	scenario func(t *testing.T, c *Cluster)
	patience time.Duration // for one run; no limit if 0

	residence residence
}

// course is how a run of a scenario went.
type course struct {
	steps []testcluster.Step
	took  time.Duration

	hadResident bool
}

func (test *crashTest) run(t *testing.T, tr trial) (went course) {
	t.Helper()
	saboteur := &testcluster.Saboteur{Blow: tr.blow, At: tr.step}
	for _, s := range test.cfg.Services {
		saboteur.Services = append(saboteur.Services, s.Name)
	}
	replays := new(lateReplays)
	simulate(t, test.nodes, test.cfg, func(t *testing.T, c *Cluster) {
		t.Helper()
		c.awaitReplays()
		began := time.Now()
		saboteur.Begin(c.nodes)
		failure := test.play(t, c)
		steps, struck := saboteur.End()
		if failure != nil {
			t.Fatal(failure)
		}
		if tr.blow != testcluster.NoBlow && struck.Nth == 0 {
			t.Logf("this run has ended without %v, so nothing was struck", tr.step)
		}
		went = course{steps: steps, took: time.Since(began)}
	}, saboteur.Option, test.withReplays, replays.option)
	went.hadResident = replays.resident.Load()
	replays.run(t)
	return went
}

// play runs the scenario on a goroutine of its own, so that it need not wait for one that cannot end. Such a one is
// ended by t.Context().
func (test *crashTest) play(t *testing.T, c *Cluster) error {
	held := c.nodes.FirstWarning(heldWarning)
	var stuck <-chan time.Time
	if test.patience > 0 {
		stuck = time.After(test.patience)
	}
	ended := make(chan struct{})
	t.Cleanup(func() { awaitScenario(t, ended) })
	go func() {
		defer close(ended)
		defer func() {
			if why := recover(); why != nil {
				t.Errorf("the scenario has panicked: %v\n%s", why, debug.Stack())
			}
		}()
		test.scenario(t, c)
	}()
	select {
	case <-ended:
	case <-held.Done():
	case <-stuck:
		return fmt.Errorf("the scenario has not ended after %v of virtual time", test.patience.Round(time.Second))
	}
	return context.Cause(held)
}

// awaitScenario waits for a scenario whose context has ended. One that ignores that may still end with its nodes.
func awaitScenario(t *testing.T, ended <-chan struct{}) {
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the scenario still runs: have its calls and waits end with t.Context()")
	}
}

func (test *crashTest) withReplays(s *testcluster.Spec) {
	s.Capabilities = append(slices.Clip(s.Capabilities),
		ringcore.Capability{Name: replayCapability, Newest: 1}, ringcore.Capability{Name: residentCapability, Newest: int(test.residence)})
}

// awaitReplays waits until all nodes know that all have the replayCapability.
func (c *Cluster) awaitReplays() {
	c.t.Helper()
	for _, n := range c.nodes.Nodes() {
		Eventually(c.t, n.Name()+" replays workflows", func() error {
			if n.Parts().Capability(replayCapability) == 0 {
				return errors.New("a member lacks the capability " + replayCapability)
			}
			return nil
		})
	}
}
