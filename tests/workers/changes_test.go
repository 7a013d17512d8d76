package workers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// These stories are about what deploys and operators change while tasks wait or run.

func (s *shop) operate(action, body string) {
	s.t.Helper()
	response, text := s.Request(s.Node(0), "POST", "/v1/pending/"+service+"/"+action, body, "Content-Type", "application/json")
	if response.StatusCode/100 != 2 {
		s.t.Fatalf("%s: %d %s", action, response.StatusCode, text)
	}
}

func TestTryOfAnHourOutlastsAReleaseThatLacksItsTask(t *testing.T) {
	story(t, 1, job{Timeout: 2 * time.Hour}, func(s *shop) {
		s.Limit(2 * time.Hour)
		s.worker(worker.Config{}, s.takes(time.Hour))
		keys := s.start("k", 1)
		time.Sleep(59 * time.Minute)
		s.Restart(s.Node(0), testcluster.Services(jobs(s.task, job{Service: service, Name: "other"}.Remote())))
		time.Sleep(2 * time.Minute)
		s.Restart(s.Node(0), testcluster.Services(jobs(s.task, s.task.Remote())))
		s.wantDone(10*time.Second, keys)
		s.wantCalls(1)
	})
}

func TestTaskThatANodeHadClaimedOutlastsAPause(t *testing.T) {
	var onNode meter
	task := declare(job{})
	simulate(t, 1, task, task.By(onNode.takes(time.Hour)), func(s *shop) {
		keys := s.start("k", 1)
		time.Sleep(3 * time.Second) // for the claim
		n := s.Node(0)
		s.Kill(n)
		s.Restart(n, testcluster.Services(jobs(task, task.Remote())))
		s.Settle()
		s.post("jobs/poll", `{"worker":"w","tasks":["job"],"free":0}`, 204)
		time.Sleep(time.Second) // a stand-in waits now
		s.operate("pause", "")
		s.post("jobs/poll", `{"worker":"w","tasks":["job"],"free":1}`, 204)
		s.operate("resume", "")
		s.worker(worker.Config{}, s.takes(0))
		s.wantDone(10*time.Second, keys)
	})
}

func TestQueueThatIsGivenUpIsForgotten(t *testing.T) {
	hasRunner := func() bool { // a partition has one only while it knows of waiting calls
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // a Builder takes all
		return strings.Contains(stacks.String(), "deferred.(*runner).run")
	}
	story(t, 1, job{}, func(s *shop) {
		for _, queue := range []string{"a", "b", "c", "d"} {
			// Each task cancels the one before. An idempotency key, as of s.order, would leave a timer.
			testcluster.Eventually(s.t, "the start", func() error {
				_, err := start.Do(s.t.Context(), s.caller, "k", order{Queue: queue})
				return err
			})
			time.Sleep(time.Second)
		}
		if !hasRunner() {
			s.t.Fatal("no runner is found, though a task waits")
		}
		s.cancel("k")
		time.Sleep(10 * time.Second)
		if hasRunner() {
			s.t.Error("the partition still looks after queues that have no tasks")
		}
	})
}

func TestOperatorParksRetriesAndDropsATaskOnAWorker(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{AtOnce: 1}}, func(s *shop) {
		s.worker(worker.Config{}, s.until(nil))
		s.order("k", order{})
		s.awaitRunning(1)
		s.operate("park", `{"all":true}`)
		s.awaitRunning(0)
		s.Request(s.Node(0), "POST", "/v1/parked/"+service+"/retry", `{"all":true}`, "Content-Type", "application/json")
		s.awaitRunning(1)
		s.operate("drop", `{"all":true}`)
		s.awaitRunning(0)
		s.want(time.Second, "k", "failed…dropped")
		s.order("next", order{})
		s.awaitRunning(1)
		s.wantCalls(3)
	})
}

func TestAtMostOnceThroughASwitchOver(t *testing.T) {
	story(t, 1, job{AtMostOnce: true}, func(s *shop) {
		release := make(chan none)
		s.worker(worker.Config{}, s.until(release))
		s.order("k", order{Args: "k"})
		s.awaitRunning(1)
		s.SwitchOver()
		close(release)
		s.caller = s.Node(0)
		s.want(time.Minute, "k", "")
		s.wantDone(time.Minute, s.start("next", 1))
		s.wantCalls(2)
	})
}

func TestNodeStopsWithoutWaitingForPollsOrTries(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		s.worker(worker.Config{}, s.until(nil))
		s.order("k", order{})
		s.awaitRunning(1)
		began := time.Now()
		s.Stop(s.Node(0))
		if took := time.Since(began); took > work.PollTime/2 {
			s.t.Errorf("the stop has taken %v", took)
		}
	})
}

func TestRollbackCheckCountsUsersWithTheRoleWorker(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		node := s.Node(0).Admin().(admin.FullNode)
		want := func(count int64) {
			stored, err := node.StoredWork(s.t.Context())
			if err != nil || stored.Counts[work.Capability] != count {
				s.t.Errorf("the counts are %v, %v; want %d", stored.Counts, err, count)
			}
		}
		for _, role := range []string{"read", "worker"} {
			testcluster.Eventually(s.t, "a new user", func() error {
				_, err := s.Node(0).Admin().AddUser(s.t.Context(), admin.UserRequest{Name: role + "-1", Role: role})
				return err
			})
		}
		want(1)
		_, err := s.Node(0).Admin().RemoveUser(s.t.Context(), "worker-1")
		s.Must(err)
		want(0)
	}, testcluster.Secure)
}

func TestRollbackCheckCountsRemoteTasksThatWait(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		s.start("k", 3)
		stored, err := s.Node(0).Admin().(admin.FullNode).StoredWork(s.t.Context())
		if err != nil || stored.Counts[work.Capability] != 3 {
			s.t.Errorf("the counts are %v, %v", stored.Counts, err)
		}
	})
}

// logText is a log that may be read while it is written.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logText) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

func TestWorkerLogsATaskThatIsNotRemote(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		var log logText
		misspelt := job{Service: service, Name: "jbo"}.By(func(context.Context, typed.Run, string) (string, error) {
			return "", errors.ErrUnsupported
		})
		simworker.Start(s.Cluster, worker.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, s.task.By(s.takes(0)), misspelt)
		time.Sleep(3 * work.PollTime)
		s.wantDone(time.Second, s.start("k", 1))
		if log.count("does not list as Remote") != 1 || log.count("task=jbo") != 1 {
			s.t.Error("the log must name the misspelt task once, and no other")
		}
	})
}

func TestStatusShowsAnArgumentThatAWorkerLacks(t *testing.T) {
	type price struct {
		Amount   int
		Currency string
	}
	type oldPrice struct{ Amount int }
	charge := typed.Task[price, none]{Service: service, Name: "charge"}
	buy := typed.Command[price, none]{Service: service, Name: "buy"}
	shops := typed.Service(service, charge.Remote(), buy.By(func(tx *ringcore.Tx, p price) (none, error) { return none{}, charge.Start(tx, p) }))
	story(t, 3, job{}, func(s *shop) {
		older := typed.Task[oldPrice, none]{Service: service, Name: "charge"}
		simworker.Start(s.Cluster, worker.Config{Name: "old"}, older.By(func(_ context.Context, run typed.Run, _ oldPrice) (none, error) {
			s.enter(run)()
			return none{}, nil
		}))
		pay := func(p price) {
			testcluster.Eventually(s.t, "the purchase", func() error {
				_, err := buy.Do(s.t.Context(), s.caller, "k", p)
				return err
			})
			time.Sleep(2 * work.PollTime)
		}
		pay(price{Amount: 100})
		if status := s.status(); strings.Contains(status, "argument_ignored") {
			s.t.Errorf("an empty argument has raised a warning: %s", status)
		}
		pay(price{100, "JPY"})
		s.Must(testcluster.Mentions(s.status(), "argument_ignored", "Currency", "charge", "old"))
		s.wantCalls(2)
	}, testcluster.Services(shops))
}

func TestCommandGoesRoundANodeThatLacksTheService(t *testing.T) {
	story(t, 3, job{}, func(s *shop) {
		handle := s.fetch("k")
		lacking := s.Restart(s.Node(0), testcluster.Services(typed.Service("other", job{Service: "other", Name: "job"}.Remote())))
		command := fmt.Sprintf(`{"handle":%q,"number":1,"command":"note","args":"a"}`, handle)
		response, text := s.Request(lacking, "POST", work.Mount+"jobs/command", command, "Content-Type", "application/json")
		if response.StatusCode != http.StatusServiceUnavailable || strings.Contains(text, work.InvalidBody) {
			s.t.Errorf("the answer is %d %s", response.StatusCode, text)
		}
		s.post("jobs/command", command, 200, `{"reply":1}`)
	})
}
