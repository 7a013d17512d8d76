package applications

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// mailing is tasks in all partitions, each under a key of its own.
type mailing struct {
	*taskShop
	begun atomic.Int64
}

const mails = 24

// mail returns when all tasks have begun.
func (s *taskShop) mail(work taskWork) *mailing {
	m := &mailing{taskShop: s}
	for i := range mails {
		s.start(fmt.Sprint("mail ", i), taskPlain.Named("n"), func(ctx context.Context, run typed.Run) (string, error) {
			m.begun.Add(1)
			return work(ctx, run)
		})
	}
	testcluster.Eventually(s.t, "the tasks begin", m.checkBegunOnce)
	return m
}

func (m *mailing) checkBegunOnce() error {
	if n := m.begun.Load(); n != mails {
		return fmt.Errorf("%d tasks have begun %d times", mails, n)
	}
	return nil
}

func (m *mailing) wantOnce(notes string) {
	m.t.Helper()
	for i := range mails {
		m.want(2*time.Minute, fmt.Sprint("mail ", i), notes)
	}
	m.c.Must(m.checkBegunOnce())
	m.wantCalls(0, 0)
}

// taskTakes is work that needs d, and then runs a command.
func taskTakes(d time.Duration) taskWork {
	return func(ctx context.Context, _ typed.Run) (string, error) {
		if !system.Sleep(ctx, d) {
			return "", ctx.Err()
		}
		_, err := taskNote.FromTask(ctx, "nearly")
		return "sent", err
	}
}

var plannedChanges = map[string]func(*taskShop){
	"restarts": func(s *taskShop) {
		for _, n := range s.c.Nodes() {
			s.c.Must(n.Admin().Drain(s.t.Context(), true))
			s.c.Restart(n)
			s.c.AwaitHealthy()
		}
	},
	"join and leave": func(s *taskShop) {
		s.c.Join()
		s.c.Settle()
		s.c.Leave(s.c.Node(0))
	},
	"resize": func(s *taskShop) { s.c.Resize(16) },
}

func TestPlannedChangesRepeatNoTask(t *testing.T) {
	testenv.SlowUnderRace(t)
	for name, change := range plannedChanges {
		for _, replicas := range []int{1, 2, 3} {
			t.Run(fmt.Sprint(name, "/", replicas), func(t *testing.T) {
				taskStory(t, replicas, func(_ *testing.T, s *taskShop) {
					m := s.mail(taskTakes(20 * time.Second))
					change(s)
					m.wantOnce("nearly, sent")
				})
			})
		}
	}
}

func TestTaskOutlastsARestartOfItsNewOnlyReplica(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		m := s.mail(taskTakes(28 * time.Second))
		joined := s.c.Join()
		s.c.Settle()
		s.c.Must(joined.Admin().Drain(t.Context(), true))
		s.c.Stop(joined)
		time.Sleep(18 * time.Second) // a slow start
		s.c.Restart(joined)
		m.wantOnce("nearly, sent")
	})
}

func TestTaskOutlastsARebootOfAReplicaThatItNeeds(t *testing.T) {
	for _, replicas := range []int{1, 2} {
		taskStory(t, replicas, func(t *testing.T, s *taskShop) {
			m := s.mail(func(ctx context.Context, _ typed.Run) (string, error) {
				system.Sleep(ctx, 28*time.Second)
				return "sent", ctx.Err()
			})
			joined := s.c.Join()
			s.c.Settle()
			s.c.Must(joined.Admin().(tries.Finisher).FinishTasks(t.Context())) // as at SIGTERM
			s.c.Stop(joined)
			time.Sleep(100 * time.Second)
			s.c.Restart(joined)
			m.wantOnce("sent")
		})
	}
}

func TestLateSuccessOfACanceledTaskOutlastsADeploy(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		taskStory(t, replicas, func(t *testing.T, s *taskShop) {
			m := s.mail(func(context.Context, typed.Run) (string, error) {
				time.Sleep(24 * time.Second)
				return "sent", nil
			})
			for i := range mails {
				s.do(fmt.Sprint("mail ", i), func(tx *ringcore.Tx) error {
					tx.Cancel("n")
					return nil
				})
			}
			s.c.Must(s.c.Node(0).Admin().Drain(t.Context(), true))
			s.c.Restart(s.c.Node(0))
			m.wantOnce("sent")
		})
	}
}

func TestLateSuccessEndsATaskThatHasTriesLeft(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		begun := make(chan struct{})
		s.start("k", taskHasty, func(_ context.Context, run typed.Run) (string, error) {
			if run.Attempt > 1 {
				return "again", nil
			}
			close(begun)
			time.Sleep(20 * time.Second)
			return "sent", nil
		})
		<-begun
		leader := s.leader()
		s.c.Must(leader.Admin().Drain(t.Context(), true))
		s.c.Restart(leader)
		s.want(time.Minute, "k", "sent")
		s.wantCalls(0, 0)
	})
}

func TestLateSuccessDoesNotOvertakeALaterTry(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		var running atomic.Int64
		s.ask("k", taskHasty, func(context.Context, typed.Run) (string, error) {
			running.Add(1)
			defer running.Add(-1)
			time.Sleep(20 * time.Second)
			return "sent", nil
		})
		s.want(time.Minute, "k", "tag sent")
		if running.Load() > 0 {
			t.Error("the task has ended while a try runs")
		}
	})
}

func TestLateSuccessDoesNotCountWhereALaterTryMayHaveWritten(t *testing.T) {
	taskStory(t, 1, func(_ *testing.T, s *taskShop) {
		s.start("k", taskHasty, func(ctx context.Context, run typed.Run) (string, error) {
			_, err := taskNote.FromTask(ctx, fmt.Sprint("part ", run.Attempt))
			switch {
			case run.Attempt == 1:
				time.Sleep(20 * time.Second)
			case s.c.Now().Minute() == 0:
				err = typed.RetryAfter(errTaskDown, time.Minute)
			}
			return "sent", err
		})
		s.want(2*time.Minute, "k", "part 1, part 2, part 2, sent")
	})
}

func TestLateSuccessDuringTheLastTryPreventsElse(t *testing.T) {
	taskStory(t, 1, func(_ *testing.T, s *taskShop) {
		retried := make(chan struct{})
		s.start("k", taskHasty, func(ctx context.Context, run typed.Run) (string, error) {
			if run.Attempt == 1 {
				<-retried
				return "sent", nil
			}
			close(retried)
			system.Sleep(ctx, 600*time.Millisecond)
			return "", errTaskDown
		})
		s.want(time.Minute, "k", "sent")
	})
}

func TestDrainOfAllNodesWaitsForTasks(t *testing.T) {
	taskStory(t, 3, func(t *testing.T, s *taskShop) {
		var begun, ended atomic.Int64
		m := s.mail(func(ctx context.Context, run typed.Run) (string, error) {
			defer ended.Add(1)
			return taskTakes(5*time.Second+time.Duration(begun.Add(1))*time.Second/2)(ctx, run)
		})
		var drains sync.WaitGroup
		for _, n := range s.c.Nodes() {
			drains.Go(func() {
				err := n.Admin().Drain(t.Context(), true) // it fails where no other node can take the lead
				if left := mails - ended.Load(); left > 0 && (err != nil || n.Parts().Tries.Running() > 0) {
					t.Errorf("the drain of %s has returned %v while %d tasks run", n.Name(), err, left)
				}
			})
		}
		drains.Wait()
		m.wantOnce("nearly, sent")
	})
}

func TestSuccessDuringAStopCounts(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		taskStory(t, replicas, func(_ *testing.T, s *taskShop) {
			m := s.mail(func(context.Context, typed.Run) (string, error) {
				time.Sleep(3 * time.Second)
				return "sent", nil
			})
			s.c.Restart(s.c.Node(0))
			m.wantOnce("sent")
		})
	}
}

func TestTaskEndsBesideACrashLoop(t *testing.T) {
	taskStory(t, 3, func(t *testing.T, s *taskShop) {
		var begun atomic.Int64
		s.start("k", taskPlain, func(ctx context.Context, run typed.Run) (string, error) {
			begun.Add(1)
			return taskTakes(25*time.Second)(ctx, run)
		})
		looping := s.leader()
		for range 3 {
			s.c.Kill(looping)
			time.Sleep(5 * time.Second)
			looping = s.c.Restart(looping)
			time.Sleep(8 * time.Second)
		}
		s.want(time.Second, "k", "nearly, sent")
		if n := begun.Load(); n > 2 {
			t.Errorf("the task has begun %d times", n)
		}
	})
}

// leader is that of the key "k".
func (s *taskShop) leader() *node.Node { return s.c.LeaderOf("jobs", "", "k") }

func TestRetriesSpreadOut(t *testing.T) {
	const tasks, perSecond = 100, 4
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		var mu sync.Mutex
		calls := make(map[int64]int) // by second
		limited := s.number(func(context.Context, typed.Run) (string, error) {
			mu.Lock()
			defer mu.Unlock()
			now := s.c.Now().Unix()
			calls[now]++
			if calls[now] > perSecond {
				return "", errTaskDown
			}
			return "", nil
		})
		s.do("k", func(tx *ringcore.Tx) (err error) {
			for i := 0; i < tasks && err == nil; i++ {
				err = taskBare.Start(tx, limited)
			}
			return err
		})
		s.c.Skip(10 * time.Minute)
		if left := s.c.Pending("jobs"); left.Parked+left.Tasks > 0 {
			t.Errorf("of %d tasks: %+v", tasks, left)
		}
	})
}

func TestDroppedTaskRunsElse(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		s.start("k", taskPlain, taskWaits)
		s.start("k", taskBare, taskWaits)
		s.wantCalls(2, 0)
		_, err := s.c.Node(0).Admin().(admin.ServiceBrake).Withdraw(t.Context(), "jobs", admin.WithdrawRequest{All: true}, true)
		s.c.Must(err)
		s.want(time.Second, "k", "failed 1")
		s.wantCalls(0, 0)
	})
}

func TestTaskThatHangsRunsElse(t *testing.T) {
	const limit = 10 * time.Second
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		s.c.Restart(s.c.Node(0), func(spec *testcluster.Spec) { spec.TaskLimit = limit })
		s.start("listens", taskPlain, taskWaits)
		s.ask("asked", taskPlain, taskWaits)
		s.start("no else", taskBare, taskWaits)
		s.start("deaf", taskPlain, func(_ context.Context, run typed.Run) (string, error) { return taskWaits(t.Context(), run) })
		s.start("late", taskPlain, func(context.Context, typed.Run) (string, error) {
			system.Sleep(t.Context(), limit*3/2)
			return "sent", nil
		})
		s.want(limit+time.Second, "listens", "failed 1")
		s.want(time.Second, "asked", "tag maybe")
		s.want(limit, "late", "sent")
		s.want(limit, "deaf", "failed 1")
		s.wantCalls(0, 1)
	})
}
