package applications

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestTasksFollowTheirTimeoutAndRetry(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		// busy asks for a pause at each of its first calls.
		busy := func(calls int64, pause time.Duration) taskWork {
			var called atomic.Int64
			return func(_ context.Context, run typed.Run) (string, error) {
				if called.Add(1) <= calls {
					return "", typed.RetryAfter(errTaskDeclined, pause)
				}
				return fmt.Sprint("attempt ", run.Attempt), nil
			}
		}
		s.ask("value", taskPlain, taskReturns("paid", nil))
		s.ask("refused", taskPlain, taskReturns("", errTaskDeclined))
		s.start("too late", taskEager, busy(1, time.Minute))
		s.want(time.Second/2, "value", "tag paid")
		s.want(time.Second/2, "refused", "tag declined")
		s.want(time.Second/2, "too late", "failed 1")

		s.start("slow", taskHasty, taskWaits)
		var tries atomic.Int64
		s.start("down", taskEager, func(context.Context, typed.Run) (string, error) {
			tries.Add(1)
			return "", errTaskDown
		})
		giveUp := time.After(taskEager.Retry.For + time.Second/4)
		s.ask("busy", taskHasty, busy(4, time.Second))
		s.start("busy for long", taskHasty, busy(1, time.Hour))
		s.start("deaf", taskHasty, func(context.Context, typed.Run) (string, error) {
			<-t.Context().Done()
			return "late", nil
		})
		time.Sleep(2500 * time.Millisecond)
		s.want(time.Millisecond, "slow", "")
		s.want(time.Second, "slow", "failed 2")
		s.want(2500*time.Millisecond, "busy", "tag attempt 1") // jitter adds up to a quarter to each pause
		<-giveUp
		s.want(time.Second/4, "down", fmt.Sprint("failed ", tries.Load()))
		if n := tries.Load(); n < 12 || n > 16 {
			t.Errorf("%d tries in 6 s, with pauses of 390 to 520 ms", n)
		}
		time.Sleep(15 * time.Second)
		s.want(5*time.Second, "deaf", "failed 2")

		s.c.Skip(58 * time.Minute)
		s.want(time.Second, "busy for long", "")
		s.c.Skip(2 * time.Minute)
		s.want(time.Second, "busy for long", "attempt 1")
		s.wantCalls(0, 0)
	})
}

func TestCanceledTaskRunsThenOrElse(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		named := taskPlain.Named("n")
		s.start("running", named, taskWaits)
		s.ask("asked", named, taskWaits)
		s.start("no else", taskBare.Named("n"), taskWaits)
		s.start("parked", taskBare.Named("n"), taskReturns("", typed.Permanent(errTaskDown)))
		s.start("pausing", named, taskReturns("", typed.RetryAfter(errTaskDown, time.Hour)))
		s.start("done", named, taskReturns("paid", nil))
		s.start("replaced", named, taskWaits)
		s.start("replaced", named, taskWaits)
		s.start("gives up", named, func(ctx context.Context, _ typed.Run) (string, error) {
			<-ctx.Done()
			return "", typed.Permanent(ctx.Err())
		})
		s.start("succeeds", named, func(ctx context.Context, _ typed.Run) (string, error) {
			<-ctx.Done()
			return "paid", nil
		})
		s.do("never begun", func(tx *ringcore.Tx) error {
			defer tx.Cancel("n")
			return named.Start(tx, s.number(taskReturns("paid", nil)))
		})
		time.Sleep(time.Second)
		outcomes := map[string]string{
			"running": "canceled", "asked": "tag is canceled", "no else": "", "parked": "", "pausing": "canceled", "done": "paid",
			"replaced": "canceled, canceled", "gives up": "canceled", "succeeds": "paid", "never begun": "canceled",
		}
		for key, notes := range outcomes {
			s.cancel(key)
			s.cancel(key)
			s.want(200*time.Millisecond, key, notes)
		}
		s.wantCalls(0, 0)
		for key, notes := range outcomes {
			s.want(time.Second, key, notes)
		}
	})
}

func TestAtOnceIsSharedAndHoldsUpNoOtherTask(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		var running atomic.Int64
		work := func(context.Context, typed.Run) (string, error) {
			defer running.Add(-1)
			if n := running.Add(1); n > int64(taskLimited.AtOnce) {
				t.Errorf("%d tasks run at once", n)
			}
			time.Sleep(100 * time.Millisecond)
			return "ok", nil
		}
		s.flood("flooded", taskLimited, 5000, work) // more than a step reads
		began := make(chan bool, 1)
		s.start("flooded", taskBare, func(context.Context, typed.Run) (string, error) {
			began <- true
			return "", nil
		})
		time.Sleep(200 * time.Millisecond)
		if len(began) == 0 {
			t.Error("another task waits behind those with AtOnce")
		}

		s.flood("other", taskBare, 20, taskWaits) // they take all their places in another partition
		s.flood("other", taskLimited, 3, work)
		s.want(time.Second, "other", "ok, ok, ok")

		s.do("flooded", taskPurge)
		s.do("other", taskPurge)
		s.wantCalls(0, 0)
		s.flood("other", taskLimited, 20, work)
		s.want(1800*time.Millisecond, "other", "ok"+strings.Repeat(", ok", 19)) // so no place was lost
		s.want(time.Second, "flooded", "")
	})
}

func TestCommandsOfATaskAreFenced(t *testing.T) {
	taskStory(t, 3, func(t *testing.T, s *taskShop) {
		tries := make(chan context.Context, 16)
		lend := func(ctx context.Context, run typed.Run) (string, error) {
			tries <- context.WithoutCancel(ctx) // as a task that does not look at its context
			return taskWaits(ctx, run)
		}
		tell := func(try context.Context, text string, want error) {
			t.Helper()
			if n, err := taskNote.FromTask(try, text); !errors.Is(err, want) || err == nil && n == 0 {
				t.Errorf("%s: %d, %v, want %v", text, n, err, want)
			}
		}
		tell(t.Context(), "no task", ringcore.ErrBadRequest)

		s.start("purged", taskPlain, lend)
		try := <-tries
		tell(try, "a", nil)
		s.do("purged", taskPurge)
		tell(try, "after the purge", typed.ErrCanceled)

		s.start("timed out", taskHasty, lend)
		try = <-tries
		tell(<-tries, "second", nil)
		if _, err := taskNote.FromTask(try, "first"); err == nil {
			t.Error("the first try has run a command after the second")
		}
		s.want(2*time.Second, "timed out", "second, failed 2")

		s.start("k", taskPlain.Named("n"), lend)
		try = <-tries
		tell(try, "a", nil)
		tell(try, "fail", errTaskDown)
		_, err := typed.Command[int, int]{Service: "other", Name: "note"}.FromTask(try, 1)
		s.c.WantError(err, "only those of its own key")

		leader := s.c.LeaderOf("jobs", "", "k")
		s.c.Pause(leader)
		later := <-tries
		tell(later, "b", nil)
		s.c.Resume(leader)
		if _, err := taskNote.FromTask(try, "of the old leader"); err == nil {
			t.Error("the old leader's try has run a command")
		}
		s.c.AwaitHealthy()
		s.cancel("k")
		tell(later, "after the cancel", typed.ErrCanceled)
		s.want(5*time.Second, "k", "a, b, canceled")
		s.want(time.Second, "purged", "")
	})
}

func TestNamedTasksAndPurgesMeetTheOperator(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		brake := s.c.Node(0).Admin().(admin.ServiceBrake)
		withdraw := func(key string, drop bool) {
			_, err := brake.Withdraw(t.Context(), "jobs", admin.WithdrawRequest{All: true, Key: key}, drop)
			s.c.Must(err)
		}
		pause := func(paused bool) {
			_, err := brake.SetPaused(t.Context(), "jobs", paused)
			s.c.Must(err)
		}
		for _, key := range []string{"dropped", "parked", "retried", "paused", "resized", "restored", "held"} {
			s.ask(key, taskLimited.Named("n"), taskWaits)
			s.do("purged "+key, taskPurge) // its partition has a catalog from now on
			s.start("purged "+key, taskPlain, taskWaits)
		}
		end := func(key string) {
			s.cancel(key)
			s.do("purged "+key, taskPurge)
		}
		withdraw("dropped", true)
		end("dropped")
		s.want(time.Second, "dropped", "tag maybe")

		withdraw("parked", false)
		withdraw("retried", false)
		end("parked")
		_, err := s.c.Node(0).Admin().(admin.ServiceOperator).Unpark(t.Context(), "jobs", admin.UnparkRequest{All: true}, false)
		s.c.Must(err)
		end("retried")

		pause(true)
		end("paused")
		time.Sleep(time.Second)
		s.want(time.Second, "paused", "")
		pause(false)

		s.c.Resize(16)
		end("resized")

		dir := filepath.Join(testenv.MemoryDir(t), "backup")
		s.c.Must(s.c.TryBackup(s.c.Node(0), dir, ""))
		s.c.Rebuild(dir)
		end("restored")

		s.c.Restart(s.c.Node(0), func(spec *testcluster.Spec) { spec.Hold = map[string]int{taskcall.Capability: 0} })
		s.c.AwaitHealthy()
		s.c.WantError(s.try("held", func(tx *ringcore.Tx) error { return taskPlain.Named("n").Start(tx, 0) }), "capability task-control")
		end("held")

		s.wantCalls(0, 0)
		for _, key := range []string{"parked", "retried", "paused", "resized", "restored", "held"} {
			s.want(time.Second, key, "tag is canceled")
			s.want(time.Second, "purged "+key, "")
		}
	})
}

func TestTaskOptionsOutOfRangeAreRefused(t *testing.T) {
	for field, task := range map[string]typed.Task[int, int]{
		"Timeout": {Timeout: -1}, "Retry.Tries": {Retry: typed.Retry{Tries: 256}}, "AtOnce": {AtOnce: -1},
	} {
		if err := testcluster.Mentions(typed.Methods{task.By(nil)}.CheckMethods(), field); err != nil {
			t.Error(err)
		}
	}
}

func TestCancelAndPurgePassOnAFullDisk(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		s.start("canceled", taskPlain.Named("n"), taskWaits)
		s.start("purged", taskPlain, taskWaits)
		s.c.FillDisk(s.c.Node(0))
		s.c.AwaitError(wire.DiskFull, func() error {
			return s.try("other", func(tx *ringcore.Tx) error { return taskNote.Send(tx, "other", "room") })
		})
		if err := s.try("purged", taskPurge); err != nil {
			t.Errorf("the partition's first purge: %v", err)
		}
		s.cancel("canceled")
		s.c.Heal()
		s.want(time.Minute, "canceled", "canceled")
		s.wantCalls(0, 0)
	})
}

func TestNilPointerAsTheErrorOfATaskCountsAsAPanic(t *testing.T) {
	taskStory(t, 1, func(_ *testing.T, s *taskShop) {
		var none *url.Error
		for key, err := range map[string]error{"bare": none, "wrapped": fmt.Errorf("send: %w", none)} {
			s.start(key, taskHasty, func(context.Context, typed.Run) (string, error) { return "", err })
			s.want(time.Minute, key, "failed 2")
		}
	})
}

func TestNilPointerAsTheErrorOfAHandlerCountsAsAPanic(t *testing.T) {
	command := typed.Command[int, int]{Service: "jobs", Name: "command"}
	query := typed.Query[int, int]{Service: "jobs", Name: "query"}
	fails := func(*ringcore.Tx, int) (int, error) { return 0, (*url.Error)(nil) }
	cfg := ringcore.Config{Partitions: 8, Services: []ringcore.Service{typed.Service("jobs", command.By(fails), query.By(fails))}}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		_, commandErr := command.Do(t.Context(), c.Node(0), "k", 0)
		_, queryErr := query.Do(t.Context(), c.Node(0), "k", 0)
		for _, err := range []error{commandErr, queryErr} {
			if !strings.Contains(fmt.Sprint(err), "panic") {
				t.Errorf("got %v", err)
			}
		}
	})
}
