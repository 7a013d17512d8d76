package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file tests how requests meet other features.

// killAsRelease9 ends a run, and knows nothing of its requests.
var killAsRelease9 = typed.Command[none, none]{Service: "flows", Name: "kill9"}

func onKillAsRelease9(tx *ringcore.Tx, _ none) (none, error) {
	store, _ := record.Open(tx)
	run := store.Run("flows")
	for _, s := range store.LoadSteps() {
		if !s.Done() {
			store.Settle(s, nil, typed.ErrCanceled)
		}
	}
	store.SetEnding(record.EndingOf(nil, workflow.ErrKilled))
	run.Header.Decide(record.Killed)
	run.Header.End(tx)
	return none{}, store.Save()
}

func TestRequestsOfARunThatRelease9HasEndedStayUnanswered(t *testing.T) {
	for name, next := range map[string]func(story){
		"retry": func(s story) { s.do(job.RetryAfresh, "job") },
		"rerun": func(s story) { s.startJob(1, nil) },
		"free": func(s story) {
			s.do(job.Free, "job")
			s.startJob(1, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, readsOne, func(t *testing.T, s story) {
				s.startJob(0, nil)
				read, unread := s.ask(addTo.Once("read"), 1), s.ask(addTo.Once("unread"), 2)
				_, err := killAsRelease9.Do(t.Context(), s.Node(0), "job", none{})
				must(t, err)
				s.wantReply(read, 0, workflow.ErrNoReply)
				s.wantReply(unread, 0, workflow.ErrNoReply)
				next(s)
				if first := s.jobStatus().Steps; len(first) != 1 {
					t.Errorf("the function has read an old request: %+v", first)
				}
				s.wantReply(s.ask(addTo.Once("read"), 1), 0, workflow.ErrNoReply)
				s.wantReply(s.ask(addTo.Once("unread"), 2), 0, workflow.ErrNoReply)
			}, job.By(readsOneRequest), addTo, killAsRelease9.By(onKillAsRelease9))
		})
	}
}

func TestRetryAfreshCarriesOutNoRequestAgain(t *testing.T) {
	eachWay(t, job, readsOneRequest, func(t *testing.T, s story) {
		s.startJob(0, nil)
		s.ask(addTo, 1)
		s.ask(addTo.Once("unread"), 2)
		s.signal("job", 2)
		s.do(job.RetryAfresh, "job")
		if steps := s.jobStatus().Steps; len(steps) != 1 {
			t.Errorf("the function has read an old request: %+v", steps)
		}
		s.wantReply(s.ask(addTo.Once("unread"), 2), 0, workflow.ErrNoReply)
	}, addTo)
}

// servesSlowly replies to each request with its arguments, after so many seconds.
func servesSlowly(w *workflow.Run) error {
	for {
		r, err := addTo.Next(w).Wait()
		if err != nil {
			return err
		}
		if r.Args == 1000 {
			w.Undo(func() error {
				r.Reply(w, 0, errGivenUp)
				return nil
			})
		}
		if err := sleep(w, r.Args); err != nil {
			return err
		}
		r.Reply(w, r.Args, nil)
	}
}

func TestRetryResumesABranchThatServesRequests(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		branch(w, "server", func() error { return servesSlowly(w) })
		_, _ = readsOne(w, 0)
		if err := workflow.Do(w, pay, 7).Err(); err != nil {
			return 0, err
		}
		return readsOne(w, 0)
	}
	for _, busy := range []bool{false, true} {
		p := newProvider()
		eachWay(t, job, fn, func(_ *testing.T, s story) {
			p.mu.Lock()
			p.up = false
			p.mu.Unlock()
			s.startJob(0, nil)
			s.wantReply(s.ask(addTo, 1), 1, nil)
			if busy {
				s.ask(addTo.Once("slow"), 600)
			}
			s.signal("job", 0)
			time.Sleep(time.Minute)
			p.recover()
			s.do(job.Retry, "job")
			s.Skip(time.Hour)
			s.wantReply(s.ask(addTo, 2), 2, nil)
			if busy {
				s.wantReply(s.ask(addTo.Once("slow"), 600), 600, nil)
			}
			s.signal("job", 5)
			s.wantJob(5, nil)
		}, addTo, pay.By(p.onPay))
	}
}

func TestCancelledBranchRepliesInItsUndoOrNotAtAll(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		for {
			server := branch(w, "server", func() error { return servesSlowly(w) })
			if n, err := readsOne(w, 0); n == 0 {
				return 0, err
			}
			server.Cancel()
			_ = server.Err() // it is ErrCanceled
		}
	}
	eachWay(t, job, fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		undone, forgotten, unread := s.ask(addTo, 1000), s.ask(addTo, 999), s.ask(addTo, 1)
		s.signal("job", 1)
		s.wantReply(undone, 0, errGivenUp)
		s.signal("job", 1)
		s.wantReply(unread, 1, nil)
		s.wantWaiting(forgotten)
		s.signal("job", 0)
		s.wantReply(forgotten, 0, workflow.ErrNoReply)
	}, addTo)
}

func TestNextThatLosesOrIsCancelledReadsNoRequest(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		lost, canceled := addTo.Next(w), addTo.Next(w)
		_, _ = w.First(lost, w.After(time.Second))
		_, _ = readsOne(w, 0)
		canceled.Cancel()
		if err := canceled.Err(); !errors.Is(err, workflow.ErrCanceled) {
			return 0, fmt.Errorf("the cancelled step has got %w", err)
		}
		return 0, servesSlowly(w)
	}
	eachWay(t, job, fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		time.Sleep(5 * time.Second)
		waiting := s.ask(addTo, 1)
		s.signal("job", 0)
		s.wantReply(waiting, 1, nil)
	}, addTo)
}

func TestRunThatUndoesTakesRequests(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error {
			r, err := addTo.Next(w).Wait()
			r.Reply(w, r.Args, err)
			return sleep(w, 30)
		})
		return readsOne(w, 0)
	}
	eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.do(job.Cancel, "job")
		s.wantReply(s.ask(addTo, 1), 1, nil)
		s.wantReply(s.ask(addTo, 2), 0, workflow.ErrNoReply)
	}, addTo)
}

func TestLargeRequestsAreAnsweredUntilTheJournalIsFull(t *testing.T) {
	echo := workflow.Request[string, string]{Service: "flows", Name: "echo"}
	fn := func(w *workflow.Run, _ int) (int, error) {
		_, _ = readsOne(w, 0)
		return 0, branch(w, "server", func() error {
			for {
				r, _ := echo.Next(w).Wait()
				if r.Args == "fail" {
					r.Reply(w, "", errors.New(strings.Repeat("<", 3<<20)))
				}
				r.Reply(w, r.Args, nil)
			}
		}).Err()
	}
	declared := job
	declared.Resident = true
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		s.startJob(0, nil)
		_, err := echo.Do(ctx, s.Node(0), "job", strings.Repeat("x", 256<<10))
		must(t, matches(err, ringcore.ErrTooLarge))

		large := strings.Repeat("x", 255<<10)
		outcomes := make([]error, 36)
		var callers sync.WaitGroup
		for i := range outcomes {
			callers.Go(func() {
				args, got := large, ""
				if i == 0 {
					args = "fail"
				}
				if got, outcomes[i] = echo.Do(ctx, s.Node(0), "job", args); outcomes[i] == nil && got != args {
					t.Errorf("the reply has %d bytes", len(got))
				}
			})
			time.Sleep(time.Second)
		}
		s.signal("job", 0)
		callers.Wait()
		must(t, matches(outcomes[0], ringcore.ErrService))
		must(t, errors.Join(outcomes[1:33]...))
		for _, err := range outcomes[33:] {
			must(t, matches(err, workflow.ErrNoReply))
		}
		s.wantJob(0, workflow.ErrTooLong)
	}, declared.By(fn), echo)
}

func TestReplyOutlastsItsRun(t *testing.T) {
	brief := job
	brief.Keep = time.Millisecond
	eachWay(t, brief, keepsATotal, func(_ *testing.T, s story) {
		s.startJob(4, nil)
		s.wantReply(s.ask(addTo.Once("last"), -1), 4, nil)
		s.wantJob(0, ringcore.ErrNotFound)
		s.startJob(5, nil)
		s.wantReply(s.ask(addTo.Once("last"), -1), 4, nil)
	}, addTo)
}

func TestDeployThatRemovesARequestEndsItsWait(t *testing.T) {
	tell(t, 3, readsOne, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		ticket := s.post("add/job", "1")
		s.deploy(s.Nodes(), job.By(readsOne))
		if reply := s.replyTo(ticket); !strings.Contains(reply, "unknown_method") {
			s.t.Errorf("the ticket gives %s", reply)
		}
		s.signal("job", 3)
		s.wantJob(3, nil)
		s.wantQuiet()
	}, job.By(readsOne), addTo)
}

func TestRequestMayNotHaveTheNameOfAnotherMethod(t *testing.T) {
	for _, other := range []workflow.Part{
		addTo,
		workflow.Signal[int]{Service: "flows", Name: "add"},
		workflow.Workflow[int, int]{Service: "flows", Name: "add"}.By(readsOne),
		typed.Query[none, none]{Service: "flows", Name: "add.reply"}.By(func(*ringcore.Tx, none) (none, error) { return none{}, nil }),
	} {
		if err := workflow.Service("flows", addTo, other).New(0).(typed.Methods).CheckMethods(); !strings.Contains(fmt.Sprint(err), "add") {
			t.Errorf("beside a %T, the error is %v", other, err)
		}
	}
}
