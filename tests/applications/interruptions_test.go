package applications

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// taskTellsInterruptions runs until it is interrupted. The next try says what it knows.
func taskTellsInterruptions(ctx context.Context, run typed.Run) (string, error) {
	if run.Interrupted == 0 {
		return taskWaits(ctx, run)
	}
	return fmt.Sprintf("attempt %d after %d", run.Attempt, run.Interrupted), nil
}

// moveLead begins to drain the leader of "k", which has a running task, and returns that node.
func (s *taskShop) moveLead() *node.Node {
	s.t.Helper()
	time.Sleep(time.Second / 4)
	old := s.leader()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
	defer cancel()
	s.c.WantError(old.Admin().Drain(ctx, true), "still runs tasks")
	return old
}

// settledStory is a taskStory of three nodes, among which the lead of "k" no longer moves by itself.
func settledStory(t *testing.T, story func(*testing.T, *taskShop)) {
	taskStory(t, 3, func(t *testing.T, s *taskShop) {
		s.leader()
		time.Sleep(5 * time.Second)
		story(t, s)
	})
}

func TestNextTryKnowsOfAnInterruption(t *testing.T) {
	for name, interrupt := range map[string]func(*taskShop){
		"stop": func(s *taskShop) {
			time.Sleep(time.Second / 4)
			s.c.Restart(s.leader())
		},
		"kill": func(s *taskShop) {
			time.Sleep(3 * time.Second)
			s.c.Kill(s.leader())
		},
		"kill during a drain": func(s *taskShop) { s.c.Kill(s.moveLead()) },
		"stop after the grace": func(s *taskShop) {
			old := s.moveLead()
			s.c.Must(old.Admin().Drain(s.t.Context(), true))
			s.c.AwaitStatus(old, "the task is shown", func(v *admin.StatusView) bool {
				return testcluster.Mentions(fmt.Sprint(v.Warnings), old.Name()+" is finishing its tasks (1)") == nil
			})
			s.c.Restart(old)
		},
		"restore": func(s *taskShop) {
			time.Sleep(3 * time.Second)
			dir := filepath.Join(testenv.MemoryDir(s.t), "backup")
			s.c.Must(s.c.TryBackup(s.c.Node(0), dir, ""))
			s.c.Rebuild(dir)
		},
		"switch-over": func(s *taskShop) {
			s.c.Must(s.moveLead().Admin().Drain(s.t.Context(), false))
			s.c.SwitchOver()
		},
	} {
		t.Run(name, func(t *testing.T) {
			settledStory(t, func(t *testing.T, s *taskShop) {
				s.start("k", taskPlain, taskTellsInterruptions)
				interrupt(s)
				s.want(10*time.Second, "k", "attempt 1 after 1")
				var counted int64
				for _, n := range s.c.Nodes() {
					counted += n.Parts().Tries.Interrupted("jobs")
				}
				if counted != 1 {
					t.Errorf("the metric has counted %d interruptions", counted)
				}
			})
		})
	}
}

func TestCancelWaitsForATryOnAFormerLeader(t *testing.T) {
	for outcome, failure := range map[string]error{"tag paid": nil, "tag is canceled": errTaskDown} {
		settledStory(t, func(t *testing.T, s *taskShop) {
			var told atomic.Bool
			s.ask("k", taskPlain.Named("n"), func(ctx context.Context, _ typed.Run) (string, error) {
				<-ctx.Done()
				told.Store(true)
				system.Sleep(t.Context(), 15*time.Second) // it is abandoned meanwhile
				return "paid", failure
			})
			s.moveLead()
			s.cancel("k")
			time.Sleep(time.Second)
			if !told.Load() {
				t.Error("the cancel has not ended the try's context")
			}
			time.Sleep(13 * time.Second)
			s.want(time.Second/2, "k", "")
			s.want(3*time.Second, "k", outcome)
		})
	}
}

func TestTryOnAFormerLeaderIsFencedByALaterOne(t *testing.T) {
	settledStory(t, func(t *testing.T, s *taskShop) {
		tries := make(chan context.Context, 8)
		s.start("k", taskPlain, func(ctx context.Context, run typed.Run) (string, error) {
			tries <- context.WithoutCancel(ctx)
			return taskWaits(ctx, run)
		})
		first := <-tries
		old := s.moveLead()
		_, err := taskNote.FromTask(first, "relayed")
		s.c.Must(err)
		_, err = taskNote.FromTask(first, "fail")
		s.c.WantError(err, errTaskDown.Error())

		s.c.Isolate(old)
		second := <-tries
		s.c.Heal()
		if _, err := taskNote.FromTask(first, "late"); err == nil {
			t.Error("the first try has run a command after the start of the second")
		}
		s.c.Stop(old)
		_, err = taskNote.FromTask(second, "second")
		s.c.Must(err)
		s.want(time.Second, "k", "relayed, second")
	})
}

// overlap starts a task whose tries ignore their context, and cuts its leader off until a second try runs. Each try ends
// with the result that is sent to it, and fails permanently if that is empty.
func (s *taskShop) overlap(note string) (first, second chan<- string) {
	results := make(chan chan string, 8)
	s.start("k", taskPlain.Named("n"), func(ctx context.Context, _ typed.Run) (text string, err error) {
		_, err = taskNote.FromTask(ctx, note)
		result := make(chan string, 1)
		results <- result
		select {
		case text = <-result:
		case <-s.t.Context().Done():
		}
		if text == "" {
			err = typed.Permanent(errTaskDown)
		}
		return text, err
	})
	first = <-results
	s.c.Isolate(s.leader())
	second = <-results
	s.c.Heal()
	return first, second
}

func TestSuccessOfAFencedTryDoesNotEndALaterOne(t *testing.T) {
	for canceled, outcome := range map[bool]string{false: "failed 1", true: "canceled"} {
		settledStory(t, func(_ *testing.T, s *taskShop) {
			first, second := s.overlap("began")
			time.Sleep(6 * time.Second) // until the first try has learnt of the second
			if canceled {
				s.cancel("k")
			}
			first <- "first"
			time.Sleep(3 * time.Second) // the task must not end meanwhile
			s.want(time.Second, "k", "began, began")
			second <- ""
			s.want(time.Minute, "k", "began, began, "+outcome)
		})
	}
}

// The first try's success waits for the second try to return. A new leader must not wait for the first in turn.
func TestSuccessOfAFencedTryDoesNotDelayTheRetryOfOneThatHangs(t *testing.T) {
	settledStory(t, func(t *testing.T, s *taskShop) {
		var tries atomic.Int64
		begun := make(chan struct{}, 3)
		s.start("k", taskPlain.With(typed.TaskOptions{Timeout: 20 * time.Second}), func(context.Context, typed.Run) (string, error) {
			try := tries.Add(1)
			begun <- struct{}{}
			switch try {
			case 1:
				time.Sleep(time.Second)
			case 2:
				<-t.Context().Done()
			}
			return fmt.Sprint("try ", try), nil
		})
		<-begun
		s.c.Isolate(s.leader())
		<-begun
		s.c.Heal()
		time.Sleep(6 * time.Second) // until the first try has learnt of the second
		s.moveLead()
		s.want(time.Minute, "k", "try 3")
	})
}

// The second try has failed before the first can learn of it, so the first finds only that the task's record has moved.
func TestIgnoredSuccessOfAFencedTryDoesNotCountAtALaterCancel(t *testing.T) {
	settledStory(t, func(_ *testing.T, s *taskShop) {
		var tries atomic.Int64
		written := make(chan struct{}, 2)
		s.start("k", taskPlain.Named("n"), func(ctx context.Context, _ typed.Run) (string, error) {
			try := tries.Add(1)
			_, err := taskNote.FromTask(ctx, fmt.Sprint("part ", try))
			written <- struct{}{}
			if try > 1 {
				return "", typed.RetryAfter(errTaskDown, time.Hour)
			}
			time.Sleep(time.Second)
			return "sent", err
		})
		<-written
		s.c.Isolate(s.leader())
		<-written
		time.Sleep(time.Second) // until the failure is stored
		s.c.Heal()
		time.Sleep(20 * time.Second) // until the first try's node leads again
		s.cancel("k")
		s.want(10*time.Second, "k", "part 1, part 2, canceled")
	})
}

func TestOutcomesFromAFormerLeaderObeyAPause(t *testing.T) {
	settledStory(t, func(t *testing.T, s *taskShop) {
		pause := func(paused bool) {
			_, err := s.c.Node(0).Admin().(admin.ServiceBrake).SetPaused(t.Context(), "jobs", paused)
			s.c.Must(err)
		}
		var begun atomic.Int64
		for _, failure := range []error{nil, errTaskDown} {
			s.start("k", taskPlain, func(ctx context.Context, run typed.Run) (string, error) {
				begun.Add(1)
				system.Sleep(ctx, 6*time.Second)
				if run.Attempt > 1 {
					return "retried", nil
				}
				return "sent", failure
			})
		}
		old := s.moveLead()
		pause(true)
		s.c.Must(old.Admin().Drain(t.Context(), true))
		s.c.Restart(old)
		s.want(time.Second, "k", "")
		pause(false)
		s.want(10*time.Second, "k", "sent, retried")
		if n := begun.Load(); n != 3 {
			t.Errorf("%d tries have begun, want 3", n)
		}
	})
}

// A member that goes back to an older release would start the task again, and make no claim.
func TestRollbackEndsATryOnAFormerLeader(t *testing.T) {
	settledStory(t, func(t *testing.T, s *taskShop) {
		s.start("k", taskPlain, taskTellsInterruptions)
		old := s.moveLead()
		s.c.Restart(s.c.Others(old, s.leader())[0], func(spec *testcluster.Spec) { spec.Hold = map[string]int{taskcall.Capability: 1} })
		s.want(5*time.Second, "k", "attempt 1 after 1")
		time.Sleep(time.Second)
		if n := old.Parts().Tries.Running(); n > 0 {
			t.Errorf("%d tries go on", n)
		}
	})
}

func TestDrainingNodeStartsNoTask(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		s.c.Must(s.c.Node(0).Admin().Drain(t.Context(), true))
		s.start("k", taskLimited, taskReturns("sent", nil))
		time.Sleep(3 * time.Second)
		s.want(time.Second, "k", "")
		s.c.Must(s.c.Node(0).Admin().Drain(t.Context(), false))
		s.want(time.Second, "k", "sent")
	})
}

func TestAtOnceHoldsThroughAResize(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		var begun atomic.Int64
		for range 2 * taskLimited.AtOnce {
			s.start("k", taskLimited, func(ctx context.Context, run typed.Run) (string, error) {
				begun.Add(1)
				return taskWaits(ctx, run)
			})
		}
		s.c.Resize(16)
		time.Sleep(time.Second)
		if n := begun.Load(); n != int64(taskLimited.AtOnce) {
			t.Errorf("%d tasks have begun", n)
		}
	})
}

// Together their claims would not fit into one entry of the log.
func TestLargeTasksAreClaimedInSeveralEntries(t *testing.T) {
	testenv.Slow(t)
	const tasks, size = 12, 900 << 10
	var begun, repeated atomic.Int64
	large := typed.Task[string, bool]{Service: "jobs", Name: "large"}
	service := typed.Service("jobs",
		taskAct.By(func(tx *ringcore.Tx, _ int) (bool, error) { return true, large.Start(tx, strings.Repeat("x", size)) }),
		large.By(func(ctx context.Context, run typed.Run, _ string) (bool, error) {
			begun.Add(1)
			repeated.Add(int64(run.Interrupted))
			_, err := taskTellsInterruptions(ctx, run)
			return true, err
		}))
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{service}}, func(t *testing.T, c *testcluster.Cluster) {
		s := &taskShop{t: t, c: c}
		s.leader()
		time.Sleep(5 * time.Second)
		for range tasks {
			s.do("k", nil)
		}
		old := s.moveLead()
		time.Sleep(3 * time.Second)
		c.Kill(old)
		time.Sleep(10 * time.Second)
		if begun.Load() != 2*tasks || repeated.Load() != tasks {
			t.Errorf("%d tasks have begun %d times, after %d interruptions", tasks, begun.Load(), repeated.Load())
		}
	})
}

// A busy machine stands still now and then, for long enough to lose its leads.
func TestShortStallRepeatsNoTask(t *testing.T) {
	settledStory(t, func(_ *testing.T, s *taskShop) {
		m := s.mail(taskTakes(10 * time.Second))
		s.c.Pause(s.c.Node(1))
		time.Sleep(2500 * time.Millisecond)
		s.c.Resume(s.c.Node(1))
		m.wantOnce("nearly, sent")
	})
}

// The matrix lets hung calls return before it waits for a node to leave.
func TestTryThatNeverReturnsDelaysALeaveUntilItsLimit(t *testing.T) {
	testenv.Slow(t)
	s := new(taskShop)
	cfg := node.Config{Partitions: 8, TaskLimit: 2 * time.Minute, Services: []ringcore.Service{s.service()}}
	testcluster.Simulate(t, 4, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s.t, s.c = t, c
		s.leader()
		time.Sleep(5 * time.Second)
		leaver := s.leader()
		s.start("k", taskHasty, func(_ context.Context, run typed.Run) (string, error) {
			if run.Attempt == 1 {
				<-t.Context().Done()
			}
			return "done", nil
		})
		s.want(time.Minute, "k", "done")
		s.c.Must(leaver.Leave(t.Context(), leaver.Name()))
		time.Sleep(90 * time.Second)
		s.c.AwaitStatus(leaver, "the wait is shown", func(v *admin.StatusView) bool {
			return testcluster.Mentions(v.Warnings, "does not leave the cluster until they end") == nil
		})
		select {
		case <-leaver.Done():
		case <-time.After(30 * time.Second):
			t.Error("the node still runs")
		}
	})
}
