package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// The tasks of these stories take loadStep each, but for the quick one.
var (
	loadLimited = typed.Task[string, none]{Service: "flows", Name: "limited", AtOnce: 3}
	loadQuick   = typed.Task[string, none]{Service: "flows", Name: "quick"}
	loadPack    = typed.Task[string, none]{Service: "flows", Name: "pack"}
	loadShip    = typed.Task[string, none]{Service: "flows", Name: "ship"}
	loadEcho    = typed.Command[none, none]{Service: "flows", Name: "echo"}
	loadBallast = typed.Command[int, none]{Service: "flows", Name: "ballast"}
)

const loadStep = time.Second

func loadMethods() typed.Methods {
	slow := func(context.Context, typed.Run, string) (none, error) {
		time.Sleep(loadStep)
		return none{}, nil
	}
	return typed.Methods{
		loadLimited.By(slow), loadPack.By(slow), loadShip.By(slow),
		loadQuick.By(func(context.Context, typed.Run, string) (none, error) { return none{}, nil }),
		loadEcho.By(func(*ringcore.Tx, none) (none, error) { return none{}, nil }),
		loadBallast.By(func(tx *ringcore.Tx, size int) (none, error) {
			tx.At("ballast", tx.Now().Add(24*time.Hour), make([]byte, size))
			return none{}, nil
		}),
	}
}

// neighbours returns a source of keys that share a partition, in rings of up to 16.
func neighbours() (next func() string) {
	r := ring.New(16, 1, "0000000000000001")
	n := 0
	return func() string {
		for {
			n++
			if key := fmt.Sprint("key", n); r.Locate("", []byte(key)) == 3 {
				return key
			}
		}
	}
}

// fillBacklog leaves about room bytes of the backlog of the keys' partition.
func (s story) fillBacklog(keys func() string, room int) {
	s.t.Helper()
	for range 64 {
		_, err := loadBallast.Do(s.t.Context(), s.Node(0), keys(), 1<<20-room/64)
		must(s.t, err)
	}
}

// loadSteps returns a workflow that takes the steps of a plan, and counts its completions.
func loadSteps(plan string, completed *atomic.Int64) workflow.Part {
	tasks := map[string]typed.Task[string, none]{"limited": loadLimited, "quick": loadQuick, "pack": loadPack, "ship": loadShip}
	take := func(w *workflow.Run, step string) error {
		switch step {
		case "call":
			return workflow.Call(w, loadEcho, "other"+w.Key(), none{}).Err()
		case "timer":
			return w.After(loadStep / 3).Err()
		}
		return workflow.Do(w, tasks[step], "").Err()
	}
	return flow.By(func(w *workflow.Run, _ int) (int, error) {
		for step := range strings.FieldsSeq(plan) {
			if err := take(w, step); err != nil {
				return 0, err
			}
		}
		return workflow.Local(w, "count", func() (int, error) { return int(completed.Add(1)), nil })
	})
}

func TestOverloadFinishesWhatHasBegun(t *testing.T) {
	testenv.SlowUnderRace(t)
	const (
		window  = 60 // runs at capacity
		windows = 2
	)
	for _, tc := range []struct {
		name, plan string
		perRun     time.Duration // at capacity
		window     int
		spread     bool // over all partitions
		full       bool
	}{
		{name: "one task", plan: "limited limited limited", perRun: loadStep, window: window, spread: true},
		{name: "different tasks", plan: "pack ship", perRun: 2 * loadStep / 16, window: 2 * window},
		{name: "calls and timers", plan: "quick limited call limited timer limited", perRun: loadStep, window: window},
		{name: "full backlog", plan: "limited limited limited", perRun: loadStep, window: window, full: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var completed atomic.Int64
			ringcoretest.Simulate(t, 1, config(loadMethods(), loadSteps(tc.plan, &completed)), func(t *testing.T, c *ringcoretest.Cluster) {
				keys := neighbours()
				if tc.full {
					story{c, t}.fillBacklog(keys, 48<<10)
				}
				refused := 0
				tick := time.NewTicker(tc.perRun / 3)
				defer tick.Stop()
				offer := func(runs int) {
					for range runs {
						key := keys()
						if tc.spread {
							key += "-anywhere"
						}
						<-tick.C
						err := flow.Start(t.Context(), c.Node(0), key, 0)
						if errors.Is(err, ringcore.ErrOverload) {
							refused++
						} else {
							must(t, err)
						}
					}
				}
				offer(tc.window) // until the first runs have come to their last step
				for i := range windows {
					completed.Store(0)
					began := time.Now()
					offer(3 * tc.window)
					capacity := int64(time.Since(began) / tc.perRun)
					if n := completed.Load(); 10*n < 9*capacity {
						t.Errorf("%d runs have completed in window %d, which has room for %d", n, i, capacity)
					}
				}
				if tc.full != (refused > 0) {
					t.Errorf("%d starts were refused", refused)
				}
			})
		})
	}
}

func TestFullBacklogRefusesOnlyStarts(t *testing.T) {
	fn := func(w *workflow.Run, children int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, loadQuick, strings.Repeat("x", 1000)).Err() })
		for i := range children {
			workflow.Child(w, flow, fmt.Sprint(w.Key(), "/", i), 0)
		}
		n, err := number.Next(w).Wait()
		if err != nil {
			return 0, err
		}
		return n, workflow.Do(w, loadQuick, "").Err()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		keys := neighbours()
		signaled, canceled, killed := keys(), keys(), keys()
		s.start(signaled, 0)
		s.start(canceled, 0)
		s.start(killed, 3)
		s.fillBacklog(keys, 0)
		if err := flow.Start(t.Context(), s.Node(0), keys(), 0); !errors.Is(err, ringcore.ErrOverload) {
			t.Errorf("a start: %v", err)
		}
		kill := typed.Command[none, none]{Service: flow.Service, Name: "workflow.kill"}
		_, killErr := kill.Do(t.Context(), s.Node(0), killed, none{})
		_, signalErr := number.Command().Once("only").Do(t.Context(), s.Node(0), signaled, 7)
		must(t, errors.Join(killErr, signalErr, flow.Cancel(t.Context(), s.Node(0), canceled)))
		s.wantResult(signaled, 7, nil)
		s.wantResult(canceled, 0, workflow.ErrCanceled)
		s.wantResult(killed, 0, workflow.ErrKilled)
	}, loadMethods())
}

func TestEndedRunsAreNoBacklog(t *testing.T) {
	fn := func(*workflow.Run, int) (int, error) { return 0, nil }
	tell(t, 1, fn, func(_ *testing.T, s story) {
		keys := neighbours()
		s.fillBacklog(keys, 6<<10)
		for range 100 {
			s.start(keys(), 0)
		}
	}, loadMethods())
}

func TestStepAfterASignalPassesNewRuns(t *testing.T) {
	fn := func(w *workflow.Run, waits int) (int, error) {
		if waits == 1 {
			if err := number.Next(w).Err(); err != nil {
				return 0, err
			}
		}
		return 0, workflow.Do(w, loadLimited, "").Err()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		keys := neighbours()
		begun := keys()
		s.start(begun, 1)
		for range 10 * loadLimited.AtOnce {
			s.start(keys(), 0)
		}
		signaled := time.Now()
		s.signal(begun, 1)
		s.wantResult(begun, 0, nil)
		if took := time.Since(signaled); took > 5*loadStep {
			t.Errorf("the run has ended %v after its signal", took)
		}
	}, loadMethods())
}
