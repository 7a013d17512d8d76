package workflow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// nap takes 10 ms for each unit of its argument.
var nap = typed.Task[int, int]{Service: "flows", Name: "nap", AtOnce: 1000}

func onNap(ctx context.Context, _ typed.Run, n int) (int, error) {
	select {
	case <-time.After(time.Duration(n) * 10 * time.Millisecond):
		return 1, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func awaitSum(all []*workflow.Future[int]) (sum int, _ error) {
	for _, f := range all {
		n, err := f.Wait()
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// Each function leaves its first step open, and can take its last when all others have ended.
func TestStepInTheBackgroundDelaysNoResult(t *testing.T) {
	testenv.Long(t)
	for name, fn := range map[string]function{
		"fan-out": func(w *workflow.Run, n int) (int, error) {
			workflow.Do(w, endless, none{})
			all := fanOut(w, nap, n-1)
			sum, err := awaitSum(append(all, workflow.Do(w, nap, 200)))
			w.Now()
			return sum, err
		},
		"sequence that reads its results again": func(w *workflow.Run, n int) (sum int, err error) {
			workflow.Do(w, nap, 2000)
			var all []*workflow.Future[int]
			for sum < n && err == nil {
				all = append(all, workflow.Do(w, nap, 1))
				sum, err = awaitSum(all)
			}
			w.Now()
			return sum, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			const tasks = 40
			tell(t, 1, fn, func(t *testing.T, s story) {
				s.start("a", tasks)
				s.wantResult("a", tasks, nil)
				steps := s.awaitState("a", workflow.Completed, "").Steps
				if delay := steps[tasks+1].Began.Sub(steps[tasks].Ended); delay > 20*time.Millisecond {
					t.Errorf("the function has gone on %v after its last result", delay)
				}
			}, nap.By(onNap))
		})
	}
}

func TestCancelDoesNotOvertakeAPostponedReplay(t *testing.T) {
	testenv.Long(t)
	const tasks = 200
	fn := func(w *workflow.Run, _ int) (int, error) {
		all := append(fanOut(w, nap, tasks), workflow.Do(w, nap, 1000))
		straggler := workflow.Do(w, nap, 2000)
		sum, err := awaitSum(all)
		straggler.Cancel()
		return sum, err
	}
	parent := workflow.Workflow[int, int]{Service: "flows", Name: "parent"}
	onParent := func(w *workflow.Run, _ int) (int, error) { return workflow.Child(w, flow, "a", 0).Wait() }
	for key, canceled := range map[string]workflow.Workflow[int, int]{"a": flow, "its parent": parent} {
		t.Run(key, func(t *testing.T) {
			tell(t, 1, fn, func(t *testing.T, s story) {
				must(t, canceled.Start(t.Context(), s.Node(0), key, 0))
				time.Sleep(9 * time.Second)
				for status, err := range flow.Status().Follow(t.Context(), s.Node(0), "a", none{}) {
					must(t, err)
					if !status.Steps[tasks].Ended.IsZero() {
						break
					}
				}
				must(t, canceled.Cancel(t.Context(), s.Node(0), key))
				s.wantResult("a", tasks+1, nil)
				if status := s.awaitState("a", workflow.Completed, ""); status.Cancels != 0 {
					t.Error("the function is blamed for ignoring a cancel that came after its last result")
				}
			}, nap.By(onNap), parent.By(onParent))
		})
	}
}

// The step in the background has the awaited method, so the replay after the last awaited result is postponed.
func TestSignalDoesNotOvertakeResults(t *testing.T) {
	testenv.Long(t)
	const tasks = 40
	fn := func(w *workflow.Run, n int) (int, error) {
		workflow.Do(w, nap, 2000)
		all := fanOut(w, nap, n-1)
		return awaitSum(append(all, workflow.Do(w, nap, 200)))
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", tasks)
		time.Sleep(2*time.Second + 100*time.Millisecond) // the last result is due
		if last := s.awaitState("a", workflow.Running, "").Steps[tasks]; last.Ended.IsZero() {
			t.Fatalf("the last step is open: %+v", last)
		}
		if err := number.Send(t.Context(), s.Node(0), "a", 1); !errors.Is(err, ringcore.ErrConflict) {
			t.Errorf("a signal that the run will not read: %v", err)
		}
		s.wantResult("a", tasks, nil)
	}, nap.By(onNap))
}

func TestPostponedReplayLeavesTimeBeforeADeadline(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, n int) (int, error) {
		deadline := w.After(3200 * time.Millisecond)
		workflow.Do(w, nap, 2000)
		if _, err := awaitSum(append(fanOut(w, nap, n), workflow.Do(w, nap, 300))); err != nil {
			return 0, err
		}
		return raceAgainst(w, deadline, workflow.Do(w, nap, 1))
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 80)
		s.wantResult("a", inTime, nil)
	}, nap.By(onNap))
}
