package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func fanOut[R any](w *workflow.Run, task typed.Task[int, R], n int) (all []*workflow.Future[R]) {
	for i := range n {
		all = append(all, workflow.Do(w, task, i))
	}
	return all
}

func TestResultsOfAFanOutShareReplays(t *testing.T) {
	testenv.Long(t)
	const tasks = 100
	const atOnce = 5 * time.Millisecond // between two readings of the clock in one turn
	for name, c := range map[string]struct {
		needs, fails, slow int // tasks; -1 for none
		decides            int // the task after which the function can go on
		delay              time.Duration
	}{
		"last result":             {tasks, -1, -1, tasks - 1, atOnce},
		"failure":                 {tasks, 80, -1, 80, atOnce},
		"failure behind a result": {tasks, 81, 80, 80, atOnce},
		"some of the results":     {60, -1, 90, 59, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			work := typed.Task[int, int]{Service: "flows", Name: "work", AtOnce: tasks}
			onWork := func(_ context.Context, _ typed.Run, i int) (int, error) {
				time.Sleep(time.Duration(i) * 30 * time.Millisecond)
				if i == c.slow {
					time.Sleep(200 * time.Millisecond)
				}
				if i == c.fails {
					return 0, errRefused
				}
				return 1, nil
			}
			var replays atomic.Int32
			fn := func(w *workflow.Run, _ int) (int, error) {
				replays.Add(1)
				all := fanOut(w, work, tasks)
				for _, f := range all[:c.needs] {
					if f.Err() != nil {
						break
					}
				}
				w.Now()
				return 0, nil
			}
			tell(t, 1, fn, func(t *testing.T, s story) {
				s.start("a", 0)
				steps := s.awaitState("a", workflow.Completed, "").Steps
				var possible time.Time
				for _, step := range steps[:c.decides+1] {
					if step.Ended.After(possible) {
						possible = step.Ended
					}
				}
				if delay := steps[tasks].Began.Sub(possible); delay > c.delay || replays.Load() > 45 {
					t.Errorf("the function has gone on after %v, and was called %d times", delay, replays.Load())
				}
				time.Sleep(5 * time.Second)
			}, work.By(onWork))
		})
	}
}

func TestFanOutBench(t *testing.T) {
	testenv.Bench(t, "batches")
	const goal = 15
	type page struct {
		Number int
		Text   string
	}
	render := typed.Task[int, page]{Service: "flows", Name: "render"}
	onRender := func(_ context.Context, _ typed.Run, i int) (page, error) {
		return page{i, strings.Repeat("x", 1000)}, nil
	}
	rendersAll := func(w *workflow.Run, n int) (bytes int, _ error) {
		for _, f := range fanOut(w, render, n) {
			p, err := f.Wait()
			if err != nil {
				return 0, err
			}
			bytes += len(p.Text)
		}
		return bytes, nil
	}
	s := story{ringcoretest.Start(t, 1, config(flow.By(rendersAll), render.By(onRender))), t}
	runs := 0
	cost := func(tasks int) time.Duration {
		runs++
		before := system.CPUTime()
		s.start(fmt.Sprint(runs), tasks)
		s.wantResult(fmt.Sprint(runs), 1000*tasks, nil)
		return system.CPUTime() - before
	}
	for range 10 { // opens the partitions
		cost(100)
	}
	const rounds = 5
	var small, large time.Duration
	for range rounds {
		small += cost(100)
		large += cost(1000)
	}
	ratio := float64(large) / float64(small)
	t.Logf("100 tasks cost %v of CPU, and 1,000 cost %v: %.1f times as much; the goal is at most %d", small/rounds, large/rounds, ratio, goal)
	if ratio > goal && !testenv.Soft() {
		t.Fail()
	}
}
