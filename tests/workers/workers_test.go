package workers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

func (s *shop) awaitUnserved(want int64) {
	s.t.Helper()
	testcluster.Within(s.t, 3*time.Minute, "the count of tasks without a worker", func() error {
		var waiting int64
		for _, n := range s.Nodes() {
			for _, u := range n.Parts().Vnodes.Unserved() {
				waiting += u.Waiting
			}
		}
		if waiting != want {
			return fmt.Errorf("it is %d, want %d", waiting, want)
		}
		return nil
	})
}

func TestTasksWaitADayForAWorkerAtNoCost(t *testing.T) {
	story(t, 3, job{Timeout: time.Minute, Retry: typed.Retry{Tries: 1}}, func(s *shop) {
		keys := s.start("k", 10)
		s.Skip(24 * time.Hour)
		s.awaitUnserved(10)
		s.worker(worker.Config{}, s.takes(0))
		s.wantDone(time.Second, keys)
		s.wantCalls(10)
		s.awaitUnserved(0)
	})
}

func TestKilledWorkersTriesMoveOn(t *testing.T) {
	story(t, 3, job{}, func(s *shop) {
		doomed := s.worker(worker.Config{}, s.until(nil))
		keys := s.start("k", 4)
		s.awaitRunning(4)
		time.Sleep(5 * time.Second)
		s.worker(worker.Config{}, behaves)
		doomed.Kill()
		time.Sleep(work.Lease)
		s.want(0, keys[0])
		time.Sleep(15 * time.Second)
		for _, key := range keys {
			s.want(0, key, "ok "+key+" 2")
		}
	})
}

func TestTaskThatKillsItsWorkersEnds(t *testing.T) {
	story(t, 1, job{Retry: typed.Retry{Tries: 3}}, func(s *shop) {
		w := s.worker(worker.Config{Name: "frail"}, s.until(nil))
		s.order("k", order{})
		for range 3 {
			s.awaitRunning(1)
			w.Kill()
			w.Restart()
			time.Sleep(25 * time.Second)
		}
		s.want(10*time.Second, "k", `failed attempts=3…the worker "frail" has not reported`)
		s.wantCalls(3)
	})
}

func TestIsolatedWorkerStopsBeforeTheNextTry(t *testing.T) {
	story(t, 3, job{}, func(s *shop) {
		cutOff := s.worker(worker.Config{}, s.until(nil))
		keys := s.start("k", 1)
		s.awaitRunning(1)
		s.worker(worker.Config{}, s.takes(time.Second))
		cutOff.Isolate()
		s.wantDone(40*time.Second, keys)
		s.Heal()
		time.Sleep(10 * time.Second)
		s.wantDone(0, keys)
		if _, _, peak := s.read(); peak != 1 {
			s.t.Error("two tries have overlapped")
		}
	})
}

func TestWorkerThatStopsFinishesOrGivesBack(t *testing.T) {
	story(t, 3, job{Retry: typed.Retry{Tries: 1}}, func(s *shop) {
		w := s.worker(worker.Config{Grace: 5 * time.Second}, func(ctx context.Context, run typed.Run, args string) (string, error) {
			defer s.enter(run)()
			d, _ := time.ParseDuration(args)
			return "first", sleep(ctx, d)
		})
		s.order("short", order{Args: "3s"})
		s.order("long", order{Args: "1h"})
		s.awaitRunning(2)
		s.worker(worker.Config{}, func(_ context.Context, run typed.Run, _ string) (string, error) {
			return fmt.Sprint("second ", run.Attempt, run.Interrupted), nil
		})
		w.Stop()
		s.want(0, "short", "ok first")
		s.want(2*time.Second, "long", "ok second 1 1")
	})
}

func TestAnyRequestOrReplyMayBeLost(t *testing.T) {
	errLost := errors.New("lost")
	for _, lost := range []string{"request", "reply"} {
		t.Run(lost, func(t *testing.T) {
			story(t, 3, job{AtMostOnce: true}, func(s *shop) {
				var mu sync.Mutex
				counts := make(map[string]int)
				everyOther := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
					mu.Lock()
					counts[r.URL.Path]++
					drops := counts[r.URL.Path]%2 == 1
					mu.Unlock()
					if drops && lost == "request" {
						return nil, errLost
					}
					response, err := next.RoundTrip(r)
					if drops && err == nil {
						_ = response.Body.Close()
						return nil, errLost
					}
					return response, err
				}
				keys := s.start("k", 4)
				simworker.StartBehind(s.Cluster, everyOther, worker.Config{Slots: 1}, s.task.By(func(ctx context.Context, run typed.Run, args string) (string, error) {
					defer s.enter(run)()
					_, first := note.FromTask(ctx, "a")
					_, second := note.FromTask(ctx, "b")
					return args, errors.Join(first, second, sleep(ctx, 3*time.Second))
				}))
				for _, key := range keys {
					s.want(time.Minute, key, "note a", "note b", "ok "+key)
				}
				s.wantCalls(4)
			})
		})
	}
}

func TestOneSlotAtOneNodeServesAllFairly(t *testing.T) {
	story(t, 5, job{}, func(s *shop) {
		keys := s.start("k", 40)
		leaders := make(map[string]string)
		all := make(map[string]bool)
		for _, key := range keys {
			leaders[key] = s.LeaderOf(service, "", key).Name()
			all[leaders[key]] = true
		}
		s.worker(worker.Config{Slots: 1, Endpoints: []string{"http://" + s.Node(0).Info().HTTPAddr}}, s.takes(100*time.Millisecond))
		time.Sleep(6 * time.Second)
		s.wantDone(0, keys)
		runs, _, peak := s.read()
		for _, run := range runs[:15] {
			delete(all, leaders[run.Key])
		}
		if len(all) > 0 || peak != 1 {
			s.t.Errorf("none of the first 15 tries was from %v, and %d have run at once", all, peak)
		}
	})
}

func TestQueuesWithoutWorkersHoldUpNoOthers(t *testing.T) {
	const queues = 1000
	story(t, 3, job{}, func(s *shop) {
		var served []string
		for i := 0; i < queues; i += 2 {
			served = append(served, fmt.Sprint("q", i))
		}
		testcluster.ForEach(s.t, queues, func(i int) error {
			name := fmt.Sprint("q", i)
			_, err := start.Do(s.t.Context(), s.caller, name, order{Args: name, Queue: name})
			return err
		})
		s.worker(worker.Config{Queues: served}, s.takes(0))
		s.wantDone(10*time.Second, append(s.start("plain", 5), served...))
		s.wantCalls(len(served) + 5)
		s.awaitUnserved(queues / 2)
		stored, err := s.Node(0).Admin().(admin.FullNode).StoredWork(s.t.Context())
		if err != nil || stored.Counts[work.Capability] != queues/2 {
			s.t.Errorf("a rollback would be refused for %v, %v", stored.Counts, err)
		}
		s.worker(worker.Config{Queues: []string{"q7"}}, s.takes(0))
		s.wantDone(2*time.Second, []string{"q7"})
		_, err = start.Do(s.t.Context(), s.caller, "k", order{Queue: strings.Repeat("q", 256)})
		s.WantError(err, "queue", "255 bytes")
	})
}

func TestIdleWorkerStartsATaskAtOnce(t *testing.T) {
	story(t, 3, job{}, func(s *shop) {
		var polls atomic.Int64
		counts := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if path.Base(r.URL.Path) == "poll" {
				polls.Add(1)
			}
			return next.RoundTrip(r)
		}
		began := make(chan time.Time, 1)
		simworker.StartBehind(s.Cluster, counts, worker.Config{}, s.task.By(func(context.Context, typed.Run, string) (string, error) {
			began <- time.Now()
			return "", io.EOF
		}))
		time.Sleep(time.Minute)
		if n := polls.Load(); n > 8 {
			s.t.Errorf("an idle worker has polled %d times in a minute", n)
		}
		for i := range 8 {
			key := fmt.Sprint("k", i)
			s.order(key, order{})
			committed := time.Now()
			if took := (<-began).Sub(committed); took > 20*time.Millisecond {
				s.t.Errorf("the function has begun %v after the commit", took)
			}
			s.cancel(key)
		}
	})
}
