package workflow_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/workflow"
)

// This file runs the random programs of model_test.go on a cluster, through faults.

// trial is one program with its model.
type trial struct {
	model
	key     string
	program program
	sum     int
	err     error

	byMessage bool // its cancel and its rerun come from a handler
	first     firstRun
}

func newTrial(key string, p program) *trial {
	x := &trial{key: key, program: p}
	x.sum, x.err = x.run(key, p)
	return x
}

func startTrial(t *testing.T, c *ringcoretest.Cluster, r *rand.Rand, index int, p program) *trial {
	x := newTrial(fmt.Sprint("run", index), p.numbered(1))
	x.byMessage = r.IntN(2) == 0
	ringcoretest.Eventually(t, "the run starts", func() error {
		if index%3 > 0 {
			return x.begin(t, c)
		}
		_, err := interpret.Command().Once("start").Do(t.Context(), c.Node(0), x.key, x.program)
		return err
	})
	return x
}

// rerun starts another program under the key, whose run has ended, and returns once that has begun.
func (x *trial) rerun(t *testing.T, c *ringcoretest.Cluster, p program) {
	p = p.numbered(2)
	x.program = p
	x.signals = nil
	x.sum, x.err = x.run(x.key, p)
	start, key := interpret.Command(), x.key
	if x.byMessage {
		start, key = relayStart, x.key+" relay"
	}
	ringcoretest.Eventually(t, "the run starts again", func() error {
		_, err := start.Once("rerun").Do(t.Context(), c.Node(0), key, p)
		return err
	})
	x.retryUntil(t, c, func() bool {
		status, _ := interpret.Status().Do(t.Context(), c.Node(0), x.key, none{})
		return status.State == workflow.Running
	})
}

func (x *trial) cancel(t *testing.T, c *ringcoretest.Cluster) {
	cancel, key := interpret.CancelCommand(), x.key
	if x.byMessage {
		cancel, key = relayCancel, x.key+" relay"
	}
	_, err := cancel.Do(t.Context(), c.Node(0), key, none{})
	must(t, err)
}

// signal sends the first of the program's signals, or all. Each waits while its key has a run that has ended.
func (x *trial) signal(t *testing.T, c *ringcoretest.Cluster, signals []keyedSignal) {
	for i, s := range signals {
		x.retryUntil(t, c, func() bool {
			_, err := number.Command().Once(fmt.Sprint(s.n, " ", i)).Do(t.Context(), c.Node(0), s.key, s.n)
			return err == nil
		})
	}
}

// retryAll retries the runs that an outage has stopped, and leaves failed children to their parents.
func retryAll(t *testing.T, c *ringcoretest.Cluster) {
	// After an error, the next call finds the others.
	failed, _ := workflow.List("flows").All(t.Context(), c.Node(0), workflow.Filter{State: workflow.Failed})
	held, _ := workflow.List("flows").All(t.Context(), c.Node(0), workflow.Filter{State: workflow.Held})
	for _, listed := range slices.Concat(failed, held) {
		key, run := listed.Key, listed.Value
		isExhaustedRoot := run.Exhausted && !strings.Contains(key, "/")
		if !isExhaustedRoot && run.State != workflow.Held {
			continue
		}
		if err := interpret.Retry(t.Context(), c.Node(0), key); errors.Is(err, ringcore.ErrConflict) {
			t.Fatal(err)
		}
	}
}

// retryUntil retries runs until done reports true.
func (x *trial) retryUntil(t *testing.T, c *ringcoretest.Cluster, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(time.Second) {
		if time.Since(began) > 5*time.Minute {
			t.Fatalf("%s, %v: retries do not bring it on", x.key, x.program)
		}
		retryAll(t, c)
	}
}

func (x *trial) check(t *testing.T, c *ringcoretest.Cluster) {
	run := x.program[0].Run
	if x.err == workflow.ErrCanceled {
		x.retryUntil(t, c, func() bool {
			waiting, _ := notes.Do(t.Context(), c.Node(0), x.key+" waits", none{})
			return slices.Contains(waiting, run)
		})
		x.cancel(t, c)
	}
	x.retryUntil(t, c, func() bool {
		status, _ := interpret.Status().Do(t.Context(), c.Node(0), x.key, none{})
		return !status.Ended.IsZero() && !status.Exhausted
	})
	got, err := interpret.Result(t.Context(), c.Node(0), x.key)
	ledger, _ := notes.Do(t.Context(), c.Node(0), x.key, none{})
	if !errors.Is(err, x.err) || err == nil && got != (verdict{run, x.sum}) || !slices.Equal(ledger, x.ledger) {
		t.Errorf("%s, %v:\n got %+v, %v, ledger %v\nwant %d, %v, ledger %v", x.key, x.program, got, err, ledger, x.sum, x.err, x.ledger)
	}
}

func (x *trial) isNamedAsFailed(warning string) bool {
	return strings.Contains(warning, "the run "+x.key+" of the schedule minute has failed")
}

func TestRandomProgramsEndAsTheModelSays(t *testing.T) {
	seed := testenv.Seed(t)
	programAt := func(due time.Time) program {
		if due.Minute() > 1 { // it may start after the checks, so it must need no help
			return program{{Kind: opNote, N: 1}, {Kind: opEach, N: 2}}.numbered(1)
		}
		return randomProgram(testenv.NewRand(seed, "scheduled"), 0, false).numbered(1)
	}
	declared := interpret
	declared.Resident = seed%2 == 1
	declared.StopOnCancel = testenv.NewRand(seed, "stop").IntN(2) == 0
	flaky := flakyMethod()
	fleet := drawFleet(seed)
	release := func(current, other interpreter) ringcore.Config {
		methods := append(drawEarlier(seed, declared, current, other), declared.On(everyMinute, programAt), flaky, weighMethods(), relayMethods())
		methods = append(methods, drawLongParts(seed, fleet, declared.Resident)...)
		methods = append(methods, numberedParts(declared.Resident)...)
		methods = append(methods, namedParts(declared.Resident)...)
		methods = append(methods, stopParts(declared.Resident)...)
		methods = append(methods, optionParts()...)
		methods = append(methods, fleet.parts()...)
		cfg := drawLimits(testenv.NewRand(seed, "limits"), fleet, methods...)
		if seed%4 == 1 {
			cfg.Capabilities = append(cfg.Capabilities, residentAtEachWait)
		}
		return cfg
	}
	cfg := release(onInterpret, onInterpretV2)
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		r := testenv.Rand(t)
		began := c.Now().Truncate(time.Minute)
		fleet.start(c)
		defer fleet.judge(t)
		var all []*trial
		for range 6 {
			all = append(all, startTrial(t, c, r, len(all), gatedProgram(r)))
		}
		again := slices.Clone(all)
		delayEvents(story{c, t}, again)
		c.Skip(10*time.Second + testenv.Below(t, 30*time.Second)) // a due time falls among the events
		events := []func(){
			func() { fleet.during(trouble{breaksLinks: true}, func() { c.RandomFaults(15 * time.Second) }) },
			func() { fleet.during(trouble{replaces: true, forgets: true}, func() { c.Restore(c.Backup()) }) },
			func() { fleet.during(trouble{replaces: true}, c.SwitchOver) },
			func() { rollOut(c, release(onInterpretV2, onInterpret)) },
			func() { failBriefly(t, r) },
			func() { c.Resize(16) }, // the last, since it cannot happen twice
		}
		for _, event := range r.Perm(len(events)) {
			for i := range 7 {
				p := randomProgram(r, 0, false)
				if i >= 4 {
					p = onWorkersFirst(r, p)
				}
				all = append(all, startTrial(t, c, r, len(all), p))
				x := all[r.IntN(len(all))]
				x.signal(t, c, x.signals)
			}
			retryAll(t, c)
			time.Sleep(testenv.Below(t, 100*time.Millisecond)) // some tries have begun, and others are on their way
			fleet.beside(t, r, events[event])
		}
		c.Settle()
		scheduled := scheduledTrials(t, c, began, programAt)
		all = append(all, scheduled...)
		for _, x := range all {
			x.signal(t, c, x.signals)
		}
		for _, x := range all {
			x.check(t, c)
		}
		rerunAmidLateEvents(story{c, t}, r, again)
		fleet.beside(t, r, events[r.IntN(len(events)-1)])
		c.Settle()
		for _, x := range again {
			x.signal(t, c, x.signals)
			x.check(t, c)
			x.checkFirstRun(t, c)
		}
		wantNoStrandedRuns(t, c)
		wantPastRunsOfPrograms(t, c)
		wantLabelsOfPrograms(t, c, r, all)
		// The faults last long enough to make a timer late, and the node is right to say so.
		lateTimer := func(warning string) bool { return strings.Contains(warning, "has timed out by a timer that came") }
		warnings := slices.DeleteFunc(c.Warnings(), lateTimer)
		warnings = slices.DeleteFunc(warnings, isOfLateTicket)
		warnings = slices.DeleteFunc(warnings, isOfNamedTicket)
		warnings = slices.DeleteFunc(warnings, isOfIntendedTimeout)
		warnings = slices.DeleteFunc(warnings, isOfBatchWithLostWorker)
		warnings = slices.DeleteFunc(warnings, isOfIntendedFailure)
		for _, x := range again {
			warnings = slices.DeleteFunc(warnings, x.isWarnedOfLateSignal)
		}
		for _, x := range scheduled {
			if x.err != nil && x.err != workflow.ErrCanceled {
				warnings = slices.DeleteFunc(warnings, x.isNamedAsFailed)
			}
		}
		if len(warnings) > 0 {
			t.Errorf("warnings: %q", warnings)
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
