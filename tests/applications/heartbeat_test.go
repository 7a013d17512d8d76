package applications

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes"
)

// beatsFor beats each second, and returns its attempt.
func beatsFor(d time.Duration) taskWork {
	return func(ctx context.Context, run typed.Run) (string, error) {
		for began := time.Now(); time.Since(began) < d && ctx.Err() == nil; system.Sleep(ctx, time.Second) {
			typed.Beat(ctx, "busy with "+run.Key)
		}
		return fmt.Sprint("attempt ", run.Attempt), ctx.Err()
	}
}

func (s *taskShop) pendingCall(asked *node.Node, key string) admin.DeferredCall {
	s.t.Helper()
	_, body := s.c.Request(asked, "GET", "/v1/pending/jobs?key="+key, "")
	var view admin.DeferredView
	s.c.Must(json.Unmarshal([]byte(body), &view))
	if len(view.Calls) != 1 {
		s.t.Fatalf("the calls of %s: %s", key, body)
	}
	return view.Calls[0]
}

// wantLongTasks checks the keys of the tasks that status warns of now, and whether it says that their places are taken.
func (s *taskShop) wantLongTasks(placesTaken bool, keys ...string) {
	s.t.Helper()
	status, err := s.c.Node(0).Admin().Status(s.t.Context())
	s.c.Must(err)
	var got []string
	for _, h := range status.Handlers {
		got = append(got, h.Key)
	}
	slices.Sort(got)
	said := strings.Contains(fmt.Sprint(status.Warnings), "all places of that task are taken")
	if !slices.Equal(slices.Compact(got), keys) || said != placesTaken {
		s.t.Errorf("status warns of %q, want %q with places taken %v: %q", got, keys, placesTaken, status.Warnings)
	}
}

func TestSilentTryIsCancelledAndCostsATry(t *testing.T) {
	for _, task := range []job{{}, {Timeout: time.Hour}, {AtOnce: 1}, {Limit: typed.Limit{AtOnce: 1}}} {
		task.Heartbeat = 2 * time.Second
		declaredStory(t, 1, node.Config{}, task, func(t *testing.T, s *taskShop, call job) {
			s.ask("k", call, func(ctx context.Context, run typed.Run) (string, error) {
				if run.Attempt > 1 {
					return beatsFor(5*time.Second)(ctx, run)
				}
				time.Sleep(time.Second)
				typed.Beat(ctx, "page 12")
				last := time.Now()
				<-ctx.Done()
				cause := context.Cause(ctx)
				if time.Since(last) != call.Heartbeat || errors.Is(cause, context.Canceled) || errors.Is(cause, context.DeadlineExceeded) {
					t.Errorf("cancelled after %v of silence, because of %v", time.Since(last), cause)
				}
				return "", ctx.Err()
			})
			time.Sleep(6 * time.Second)
			pending := s.pendingCall(s.c.Node(0), "k")
			s.c.Must(testcluster.Mentions(pending.Error, "Heartbeat of 2s", "page 12"))
			if pending.Tries != 1 || pending.Note != "busy with k" {
				t.Errorf("during the second try: %+v", pending)
			}
			s.want(5*time.Second, "k", "tag attempt 2")
		})
	}
}

func TestWhatASilentTryReturns(t *testing.T) {
	task := job{Then: taskNote, Else: taskElse, Heartbeat: time.Second, Retry: typed.Retry{Tries: 2}}
	declaredStory(t, 1, node.Config{}, task, func(t *testing.T, s *taskShop, call job) {
		late := func(result string, err error) taskWork {
			return func(ctx context.Context, _ typed.Run) (string, error) {
				<-ctx.Done()
				return result, err
			}
		}
		s.start("success", call, late("done", nil))
		s.start("busy", call, late("", typed.RetryAfter(errTaskDown, time.Second)))
		s.start("permanent", call, late("", typed.Permanent(errTaskDown)))
		s.start("deaf", call, func(_ context.Context, run typed.Run) (string, error) {
			if run.Attempt == 1 {
				<-t.Context().Done()
			}
			return fmt.Sprint("attempt ", run.Attempt), t.Context().Err()
		})
		s.want(2*time.Second, "success", "done")
		s.want(time.Second, "permanent", "failed 1")
		s.want(3*time.Second, "busy", "failed 2")
		s.want(13*time.Second, "deaf", "attempt 2")
	})
}

func TestWaitingInFromTaskIsNoSilence(t *testing.T) {
	declaredStory(t, 1, node.Config{}, job{Heartbeat: 2 * time.Second}, func(t *testing.T, s *taskShop, call job) {
		s.ask("k", call, func(ctx context.Context, run typed.Run) (string, error) {
			time.Sleep(time.Second)
			if _, err := taskNote.FromTask(ctx, "stored"); err != nil || run.Attempt > 1 {
				return fmt.Sprint("attempt ", run.Attempt), err
			}
			stored := time.Now()
			<-ctx.Done()
			return fmt.Sprint("silent for ", time.Since(stored)), nil
		})
		time.Sleep(500 * time.Millisecond)
		s.c.Request(s.c.Node(0), "POST", "/v1/pending/jobs/pause", "")
		time.Sleep(9 * time.Second)
		s.want(time.Second, "k", "")
		s.c.Request(s.c.Node(0), "POST", "/v1/pending/jobs/resume", "")
		s.want(5*time.Second, "k", "stored, tag silent for 2s")
	})
}

func TestHeartbeatOutranksTheDefaultTaskLimit(t *testing.T) {
	testenv.Slow(t)
	declaredStory(t, 1, node.Config{}, job{Heartbeat: time.Minute}, func(t *testing.T, s *taskShop, call job) {
		s.c.Limit(time.Hour)
		s.ask("k", call, beatsFor(31*time.Minute))
		time.Sleep(31 * time.Minute)
		s.want(2*time.Second, "k", "tag attempt 1")
		if all := s.c.Warnings(); len(all) > 0 {
			t.Errorf("it has warned: %q", all)
		}
	})
}

func TestOperatorsTaskLimitCostsABeatingTaskOneTry(t *testing.T) {
	declaredStory(t, 1, node.Config{TaskLimit: 5 * time.Second}, job{Heartbeat: 2 * time.Second}, func(_ *testing.T, s *taskShop, call job) {
		s.ask("k", call, func(ctx context.Context, run typed.Run) (string, error) {
			if run.Attempt == 1 {
				return beatsFor(time.Hour)(ctx, run)
			}
			return beatsFor(0)(ctx, run)
		})
		s.want(8*time.Second, "k", "tag attempt 2")
	})
}

func TestLongTryWarnsOnlyWithoutTimeoutOrBeats(t *testing.T) {
	declaredStory(t, 1, node.Config{}, job{Timeout: 24 * time.Hour}, func(_ *testing.T, s *taskShop, call job) {
		s.start("timed", call, taskWaits)
		s.start("beats", taskBare, beatsFor(time.Hour))
		s.start("mute", taskBare, taskWaits)
		s.start("stops", taskBare, func(ctx context.Context, run typed.Run) (string, error) {
			beatsFor(10*time.Second)(ctx, run)
			return taskWaits(ctx, run)
		})
		time.Sleep(65 * time.Second)
		s.wantLongTasks(false, "mute")
		time.Sleep(10 * time.Second)
		s.wantLongTasks(false, "mute", "stops")
	})
}

func TestBeatingTriesWarnWhileTheyFillAPartition(t *testing.T) {
	declaredStory(t, 1, node.Config{HandlerLimit: 20 * time.Second}, job{Heartbeat: time.Minute}, func(_ *testing.T, s *taskShop, call job) {
		s.flood("k", call, 15, beatsFor(time.Hour))
		time.Sleep(6 * time.Second)
		s.wantLongTasks(false)
		s.start("k", call, beatsFor(time.Hour))
		time.Sleep(6 * time.Second)
		s.wantLongTasks(true, "k")
		time.Sleep(10 * time.Second) // they give up their places
		s.wantLongTasks(false)
	})
}

func TestBeatingTriesWarnWhenTheyTakeAllPlaces(t *testing.T) {
	byInitial := typed.GroupOf(func(key string, _ int) string { return key[:1] })
	for nodes, task := range map[int]job{1: {AtOnce: 3}, 3: {Limit: typed.Limit{AtOnce: 2}, LimitPer: byInitial}} {
		task.Heartbeat = time.Minute
		declaredStory(t, nodes, node.Config{}, task, func(_ *testing.T, s *taskShop, call job) {
			s.start("a", call, beatsFor(time.Hour))
			s.start("b", call, beatsFor(time.Hour))
			time.Sleep(65 * time.Second)
			s.wantLongTasks(false)
			second := "a0"
			for i := 1; nodes > 1 && s.c.LeaderOf("jobs", "", second) == s.c.LeaderOf("jobs", "", "a"); i++ {
				second = fmt.Sprint("a", i)
			}
			s.start(second, call, beatsFor(time.Hour))
			time.Sleep(6 * time.Second)
			if call.Limit.AtOnce > 0 {
				s.wantLongTasks(true, "a")
			} else {
				s.wantLongTasks(true, "a", "b")
			}
		})
	}
}

func TestPendingTaskShowsItsNodeAndNote(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Heartbeat: 3 * time.Second, Limit: typed.Limit{AtOnce: 1}}, func(t *testing.T, s *taskShop, call job) {
		first := s.c.SettledLeaderOf("jobs", "", "k")
		began := make(chan time.Time, 1)
		s.ask("k", call, func(ctx context.Context, run typed.Run) (string, error) {
			began <- s.c.Now()
			return beatsFor(time.Minute)(ctx, run)
		})
		since := <-began
		s.start("waits", call, beatsFor(0))
		wantProgress := func() {
			t.Helper()
			for _, asked := range s.c.Nodes() {
				got := s.pendingCall(asked, "k")
				recent := got.RunningSince.Sub(since).Abs() < time.Second && s.c.Now().Sub(got.LastBeat) < 2*time.Second
				if got.Node != first.Info().Name || got.Note != "busy with k" || got.WaitsFor != "" || !recent {
					t.Errorf("%s lists %+v, want a try on %s since %v", asked.Info().Name, got, first.Info().Name, since)
				}
				if other := s.pendingCall(asked, "waits"); other.Node != "" {
					t.Errorf("a task that waits is listed as %+v", other)
				}
			}
		}
		time.Sleep(500 * time.Millisecond)
		wantProgress()
		s.c.Resize(16) // the try outlasts its partition
		wantProgress()
		s.want(time.Minute, "k", "tag attempt 1")
	})
}

// copier is a hand-written vnode. Each command starts a task that beats with the command as its note.
type copier struct{}

func (copier) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	tx.Start(cmd)
	return nil, nil
}

func (copier) RunTask(ctx context.Context, _ vnodes.Run, note []byte) ([]byte, error) {
	for ; ctx.Err() == nil; system.Sleep(ctx, 30*time.Second) {
		typed.Beat(ctx, string(note))
	}
	return nil, ctx.Err()
}

func (copier) TaskFailed(vnodes.Run, []byte, error) []byte { return nil }

func TestHandWrittenTaskBeats(t *testing.T) {
	jobs := ringcore.Service{Name: "jobs", New: func(ringcore.Partition) ringcore.Vnode { return copier{} }}
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Services: []ringcore.Service{jobs}}, func(t *testing.T, c *testcluster.Cluster) {
		s := &taskShop{t: t, c: c}
		_, err := c.Node(0).Command(t.Context(), "jobs", ringcore.Call{Key: []byte("k"), Body: []byte("\x1b\xff\nx" + strings.Repeat("€", 1000))})
		c.Must(err)
		time.Sleep(70 * time.Second)
		s.wantLongTasks(false)
		if got := s.pendingCall(c.Node(0), "k"); got.Node == "" || got.Note != "  x"+strings.Repeat("€", 65) {
			t.Errorf("it is listed as %+v", got)
		}
	})
}
