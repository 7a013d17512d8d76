package proxied

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

const compatJob = "make compat NAME=workers"

func TestWorkersOfTheLastRelease(t *testing.T) {
	s := newStory(t, release{
		programs: map[string]string{"worker": testenv.Program(t, "released-proxied", compatJob)},
		example:  testenv.Program(t, "released-example", compatJob),
	})
	s.startWorkers()
	s.deployUnderRunningTries(0)
	s.loseWorkers()
}

func TestWorkersServeTheLastRelease(t *testing.T) {
	s := newStory(t, release{programs: map[string]string{"ringcore": testenv.Program(t, "released-proxied", compatJob)}})
	nginx := s.startWorkers()
	s.deployUnderRunningTries(0)
	s.loseWorkers()

	nginx.Kill()
	s.startNginx(defaultNginx(plainUpstreamOfNginx))
	s.begin(job{Name: hangs, Queue: "a"})
	s.must(runJob.Cancel(t.Context(), s.on, hangs))
	s.until("the function hangs", func() error { return says(s.a.Log.String(), "function hangs") })
	var names []string
	for i := range 24 { // the worker polls several times with the field that these nodes refuse, and without it
		names = append(names, fmt.Sprint("beside a hung one ", i))
		s.begin(job{Name: names[i], Queue: []string{"a", ""}[i%2], Until: "."})
	}
	for _, name := range names {
		s.awaitResult(name)
	}
	s.must(s.checkStarts())
}

// Workers of both releases run long and short tries, while the nodes are upgraded one by one, and then rolled back.
func TestWorkersServeTheLastReleaseAndThisOneAtOnce(t *testing.T) {
	released := testenv.Program(t, "released-proxied", compatJob)
	s := newStory(t, release{programs: map[string]string{"ringcore": released}})
	s.startWorkers()
	s.programs["worker"] = released
	s.startGoWorker("old")
	s.begin(job{Name: "long-new", Queue: "a", Until: "rolled back"}, job{Name: "long-old", Queue: "old", Until: "rolled back"})

	var mu sync.Mutex // guards s.starts
	var runs atomic.Int64
	var callers sync.WaitGroup
	load, endLoad := context.WithCancel(t.Context())
	defer callers.Wait()
	defer endLoad()
	for i, queue := range []string{"a", "a", "a", "b", "old", ""} {
		callers.Go(func() {
			for load.Err() == nil && !t.Failed() {
				j := job{Name: fmt.Sprintf("short-%d-%d", i, runs.Add(1)), Queue: queue, Until: "."}
				if err := s.runThroughRestarts(j); err != nil {
					t.Errorf("the run %q: %v", j.Name, err)
				}
				mu.Lock()
				s.starts[j.Name] = 1
				mu.Unlock()
			}
		})
	}
	deploy := func(program string, flags ...string) {
		s.programs["ringcore"], s.flags = program, flags
		for i := range s.nodes {
			s.restart(i)
			enough := runs.Load() + 200
			s.until("the runs go on", func() error {
				if missing := enough - runs.Load(); missing > 0 {
					return fmt.Errorf("%d are missing", missing)
				}
				return nil
			})
		}
	}
	deploy("")
	deploy("", "--hold", "task-limits=1") // the program has a task with a Limit
	s.awaitSafeRollback()
	deploy(released)
	endLoad()
	callers.Wait()
	s.write("rolled back", "")
	s.awaitResults()
	t.Logf("%d runs", runs.Load())
}

func (s *story) runThroughRestarts(j job) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	for {
		err := runJob.Start(ctx, s.on, j.Name, j)
		if err == nil {
			_, err = runJob.Result(ctx, s.on, j.Name)
		}
		if err == nil || !system.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func says(text, words string) error {
	if !strings.Contains(text, words) {
		return fmt.Errorf("there is no %q in: %s", words, text)
	}
	return nil
}
