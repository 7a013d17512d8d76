package workflow_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestStepsAndItemsPauseAsTheirRetrySays(t *testing.T) {
	task := typed.Task[int, int]{Service: "flows", Name: "slow-to-retry", Retry: typed.Retry{Tries: 3, FirstPause: 10 * time.Second, Factor: 3}}
	for name, fn := range map[string]function{
		"step": func(w *workflow.Run, n int) (int, error) { return workflow.Do(w, task, n).Wait() },
		"item": func(w *workflow.Run, n int) (int, error) {
			return sumOf(workflow.Each(w, task, []int{n}, workflow.Pace{}))
		},
	} {
		var mu sync.Mutex
		var tries []time.Time
		onTry := func(_ context.Context, run typed.Run, n int) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			tries = append(tries, time.Now())
			if run.Attempt < 3 {
				return 0, io.EOF
			}
			return n, nil
		}
		tell(t, 1, fn, func(t *testing.T, s story) {
			s.start("a", 7)
			s.wantResult("a", 7, nil)
			mu.Lock()
			defer mu.Unlock()
			for i, want := range []time.Duration{10 * time.Second, 30 * time.Second} {
				if got := tries[i+1].Sub(tries[i]); got < want*3/4 || got > want+time.Second {
					t.Errorf("pause %d of the %s took %v, want about %v", i+1, name, got, want)
				}
			}
		}, task.By(onTry))
	}
}
