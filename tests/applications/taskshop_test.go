package applications

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The service of the stories on tasks and purges. A key's state is the list of what it has been told.
var (
	taskAct      = typed.Command[int, bool]{Service: "jobs", Name: "act"}
	taskNote     = typed.Command[string, int]{Service: "jobs", Name: "note", Internal: true}
	taskElse     = typed.Command[typed.Failure, int]{Service: "jobs", Name: "else", Internal: true}
	taskAnswered = typed.Command[typed.Answer[string], int]{Service: "jobs", Name: "answered", Internal: true}
	taskNoted    = typed.Command[typed.Answer[int], int]{Service: "jobs", Name: "noted", Internal: true}
	taskNotes    = typed.Query[bool, string]{Service: "jobs", Name: "notes"}

	taskPlain   = typed.Task[int, string]{Service: "jobs", Name: "plain", Then: taskNote, Else: taskElse}
	taskBare    = typed.Task[int, string]{Service: "jobs", Name: "bare"}
	taskHasty   = typed.Task[int, string]{Service: "jobs", Name: "hasty", Then: taskNote, Else: taskElse, Timeout: time.Second, Retry: typed.Retry{Tries: 2}}
	taskEager   = typed.Task[int, string]{Service: "jobs", Name: "eager", Else: taskElse, Retry: typed.Retry{For: 6 * time.Second, MaxPause: 520 * time.Millisecond}}
	taskLimited = typed.Task[int, string]{Service: "jobs", Name: "limited", Then: taskNote, Else: taskElse, AtOnce: 2}

	errTaskDeclined = typed.NewError("declined", 402)
	errTaskDown     = errors.New("down")
	errTaskRefused  = typed.NewError("refused_note", 409)
)

type (
	taskWork   = func(ctx context.Context, run typed.Run) (string, error)
	taskAction = func(tx *ringcore.Tx) error
)

// taskShop has commands and tasks run a story's functions, which their arguments name by number.
type taskShop struct {
	t *testing.T
	c *testcluster.Cluster

	last  atomic.Int64
	funcs sync.Map
}

func taskStory(t *testing.T, nodes int, story func(*testing.T, *taskShop)) {
	t.Helper()
	s := new(taskShop)
	cfg := node.Config{Partitions: 8, Replicas: nodes, Services: []ringcore.Service{s.service()}}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s.t = t
		s.c = c
		story(t, s)
	})
}

func (s *taskShop) work(ctx context.Context, run typed.Run, n int) (string, error) {
	fn, _ := s.funcs.Load(n)
	return fn.(taskWork)(ctx, run)
}

func (s *taskShop) service(more ...typed.Method) ringcore.Service {
	note := typed.Update(func(_ *ringcore.Tx, notes *[]string, text string) (int, error) {
		*notes = append(*notes, text)
		switch text {
		case "fail":
			return 0, errTaskDown
		case "refuse":
			return 0, errTaskRefused
		case "park":
			return 0, typed.Permanent(errTaskDown)
		}
		return len(*notes), nil
	})
	return typed.Service("jobs", append(more, taskNote.By(note),
		taskPlain.By(s.work), taskBare.By(s.work), taskHasty.By(s.work), taskEager.By(s.work), taskLimited.By(s.work),
		taskAct.By(func(tx *ringcore.Tx, n int) (bool, error) {
			fn, _ := s.funcs.Load(n)
			return true, fn.(taskAction)(tx)
		}),
		taskElse.By(func(tx *ringcore.Tx, f typed.Failure) (int, error) {
			if f.Canceled {
				return note(tx, "canceled")
			}
			return note(tx, fmt.Sprint("failed ", f.Attempts))
		}),
		taskAnswered.By(func(tx *ringcore.Tx, a typed.Answer[string]) (int, error) { return note(tx, taskAnswerText(a)) }),
		taskNoted.By(func(tx *ringcore.Tx, a typed.Answer[int]) (int, error) { return note(tx, taskAnswerText(a)) }),
		taskNotes.By(func(tx *ringcore.Tx, _ bool) (string, error) {
			notes, _, err := typed.Records[[]string]{}.Get(tx, tx.Key())
			return strings.Join(notes, ", "), err
		}))...)
}

func taskAnswerText[R any](a typed.Answer[R]) string {
	value, err := a.Result()
	switch {
	case errors.Is(err, typed.ErrCanceled):
		return a.Tag + " is canceled"
	case err != nil:
		return a.Tag + " " + a.Problem.Code
	}
	return fmt.Sprint(a.Tag+" ", value)
}

func (s *taskShop) number(fn any) int {
	n := int(s.last.Add(1))
	s.funcs.Store(n, fn)
	return n
}

func (s *taskShop) try(key string, action taskAction) error {
	_, err := taskAct.Do(s.t.Context(), s.c.Node(0), key, s.number(action))
	return err
}

func (s *taskShop) do(key string, action taskAction) {
	s.t.Helper()
	s.c.Must(s.try(key, action))
}

func (s *taskShop) start(key string, task typed.Task[int, string], work taskWork) {
	s.t.Helper()
	s.do(key, func(tx *ringcore.Tx) error { return task.Start(tx, s.number(work)) })
}

func (s *taskShop) ask(key string, task typed.Task[int, string], work taskWork) {
	s.t.Helper()
	s.do(key, func(tx *ringcore.Tx) error { return task.Ask(tx, s.number(work), taskAnswered, "tag") })
}

// cancel cancels the key's task with the name "n".
func (s *taskShop) cancel(key string) {
	s.t.Helper()
	s.do(key, func(tx *ringcore.Tx) error {
		tx.Cancel("n")
		return nil
	})
}

func taskPurge(tx *ringcore.Tx) error {
	tx.Purge()
	return nil
}

// want waits until a key has these notes.
func (s *taskShop) want(within time.Duration, key, notes string) {
	s.t.Helper()
	testcluster.Within(s.t, within, "the notes of "+key, func() error {
		got, err := taskNotes.Do(s.t.Context(), s.c.Node(0), key, true)
		if err == nil && got != notes {
			return fmt.Errorf("%q, want %q", got, notes)
		}
		return err
	})
}

// wantCalls waits until so many calls are pending, and so many parked.
func (s *taskShop) wantCalls(pending, parked int) {
	s.t.Helper()
	for isParked, want := range map[bool]int{false: pending, true: parked} {
		testcluster.Eventually(s.t, "the calls that are left", func() error {
			view, err := s.c.Node(0).Admin().(admin.ServiceOperator).DeferredCalls(s.t.Context(), "jobs", admin.DeferredQuery{Parked: isParked, Limit: 10})
			if err == nil && view.Total != want {
				return fmt.Errorf("parked: %v, want %d of %+v", isParked, want, view)
			}
			return err
		})
	}
}

func taskReturns(result string, err error) taskWork {
	return func(context.Context, typed.Run) (string, error) { return result, err }
}

func taskWaits(ctx context.Context, _ typed.Run) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}
