package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var pay = typed.Task[int, int]{Service: "flows", Name: "pay", Retry: typed.Retry{Tries: 2}, AtOnce: 500}

// Amounts with a meaning to the provider.
const (
	declined = 0
	hanging  = 99 // during the outage, it waits for its cancel
)

// provider is another system. It is down at first.
type provider struct {
	mu    sync.Mutex
	up    bool
	tries map[string][]string // their IDs, by "key amount"
}

func (p *provider) recover() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.up = true
}

func (p *provider) onPay(ctx context.Context, run typed.Run, n int) (int, error) {
	p.mu.Lock()
	what := fmt.Sprint(run.Key, " ", n)
	p.tries[what] = append(p.tries[what], run.ID)
	up := p.up
	p.mu.Unlock()
	switch {
	case n == declined:
		return 0, errRefused
	case up:
		return n, nil
	case n == hanging:
		<-ctx.Done()
	}
	return 0, errors.New("the provider is down")
}

func (p *provider) want(t *testing.T, what string, tries, ids int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if got := p.tries[what]; len(got) != tries || len(slices.Compact(slices.Clone(got))) != ids {
		t.Errorf("%s was tried as %v, want %d tries with %d IDs", what, got, tries, ids)
	}
}

func (p *provider) awaitTry(t *testing.T, key string, amount int) {
	t.Helper()
	ringcoretest.Eventually(t, "the payment is tried", func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.tries[fmt.Sprint(key, " ", amount)]) == 0 {
			return fmt.Errorf("the tries are %v", p.tries)
		}
		return nil
	})
}

func newProvider() *provider { return &provider{tries: make(map[string][]string)} }

// outage tells a story that begins with the run "a", once that is in a state.
func outage(t *testing.T, fn function, state workflow.State, test func(*testing.T, story, *provider)) {
	p := newProvider()
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 7)
		s.awaitState("a", state, "")
		test(t, s, p)
	}, pay.By(p.onPay))
}

type repair = func(context.Context, typed.Caller, string) error

func (s story) do(r repair, key string) {
	s.t.Helper()
	must(s.t, r(s.t.Context(), s.Node(0), key))
}

func (s story) wantConflict(r repair, key, text string) {
	s.t.Helper()
	if err := r(s.t.Context(), s.Node(0), key); !errors.Is(err, ringcore.ErrConflict) || !strings.Contains(err.Error(), text) {
		s.t.Fatalf("got %v, want a conflict with %q", err, text)
	}
}

// wantReported checks of which states the cluster's status warns.
func (s story) wantReported(states ...string) {
	s.t.Helper()
	time.Sleep(time.Minute)
	status, err := s.Node(0).Admin().Status(s.t.Context())
	must(s.t, err)
	all := strings.Join(status.Warnings, "\n")
	for _, state := range []string{"failed", "held"} {
		if strings.Contains(all, "--state "+state) != slices.Contains(states, state) {
			s.t.Errorf("status says %q, want warnings of %q", all, states)
		}
	}
}

func notesAndPays(w *workflow.Run, n int) (int, error) {
	if err := book(w, w.Key(), 1); err != nil {
		return 0, err
	}
	return workflow.Do(w, pay, n).Wait()
}

func undoesItsNote(w *workflow.Run, n int) (int, error) {
	w.Undo(func() error { return book(w, w.Key(), -1) })
	if err := book(w, w.Key(), 1); err != nil {
		return 0, err
	}
	return voidsItsPayment(w, n)
}

func voidsItsPayment(w *workflow.Run, n int) (int, error) {
	w.Undo(func() error { return book(w, "voided", 1) })
	return workflow.Do(w, pay, n).Wait()
}

func TestRetryGoesOnAtTheStepThatFailed(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if _, err := notesAndPays(w, n); err != nil {
			return 0, err
		}
		return readsOne(w, n)
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		s.wantReported("failed")
		must(t, matches(flow.Start(t.Context(), s.Node(0), "a", 7), ringcore.ErrConflict))
		s.do(flow.Retry, "a") // too early
		s.wantResult("a", 0, ringcore.ErrService)
		s.Skip(6 * 24 * time.Hour)
		p.recover()
		s.do(flow.Retry, "a")
		s.do(flow.Retry, "a")
		s.wantReported()
		s.Skip(2 * 24 * time.Hour) // past the day of its removal
		if status := s.awaitState("a", workflow.Running, ""); status.Retries != 2 || status.Exhausted || status.Problem != nil || !status.Overdue {
			t.Errorf("the status is %+v", status)
		}
		s.signal("a", 5)
		s.wantResult("a", 5, nil)
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", 5, nil)
		s.wantNotes("a", 1)
		p.want(t, "a 7", 5, 1)
	})
}

func TestRefusalIsNoExhaustion(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		_ = workflow.Do(w, pay, n).Err()
		return workflow.Do(w, pay, declined).Wait()
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, _ *provider) {
		s.start("a", 7)
		if s.awaitState("a", workflow.Failed, "").Exhausted || len(s.Warnings()) > 0 {
			t.Errorf("it counts as exhausted, with the warnings %q", s.Warnings())
		}
		s.wantReported()
		s.Skip(61 * time.Minute)
		s.wantResult("a", 0, ringcore.ErrNotFound)
	})
}

func TestRetryOfStepsThatRanAtOnce(t *testing.T) {
	const many = 150 // more than a turn begins
	fn := func(w *workflow.Run, _ int) (sum int, _ error) {
		_ = workflow.Do(w, pay, 1).Err()
		w.After(year).Cancel()
		refusal, timer := workflow.Do(w, pay, declined), w.After(time.Hour)
		var all []*workflow.Future[int]
		for range many {
			all = append(all, workflow.Do(w, pay, 2))
		}
		all = append(all, workflow.Do(w, pay, hanging), workflow.Call(w, note, "a", 1), number.Next(w))
		_ = refusal.Err()
		for _, f := range all {
			n, err := f.Wait()
			if err != nil {
				return 0, errGivenUp
			}
			sum += n
		}
		return sum, timer.Err()
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		s.Skip(2 * time.Hour)
		p.recover()
		s.do(flow.Retry, "a")
		s.signal("a", 1000)
		s.awaitState("a", workflow.Completed, "") // the timer has kept its date
		s.wantResult("a", 2*many+hanging+1+1000, nil)
		s.wantNotes("a", 1)
		p.want(t, "a 1", 2, 1)
		p.want(t, "a 0", 1, 1)
		p.want(t, "a 99", 2, 1)
	})
}

func TestRunThatHasActedOnAFailureCannotGoOn(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, errors.Join(err, book(w, "a", -1))
		}
		return n, book(w, "a", 1)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.wantConflict(flow.Retry, "a", "further steps after the failure of step 1")
	})
}

func TestRetryUnderAReleaseThatNoLongerFails(t *testing.T) {
	wrong := func(w *workflow.Run, _ int) (int, error) { return 0, errors.Join(book(w, "a", 1), errGivenUp) }
	outage(t, wrong, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.wantConflict(flow.Retry, "a", "an error of its own")
		s.deploy(s.Nodes(), flow.By(readsOne))
		s.wantConflict(flow.Retry, "a", "the journal has step 1")
		p.recover()
		s.deploy(s.Nodes(), flow.By(notesAndPays), pay.By(p.onPay))
		s.do(flow.Retry, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1)
	})
}

func TestUndoneRunStartsAfresh(t *testing.T) {
	outage(t, undoesItsNote, workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.wantConflict(flow.Retry, "a", "has been undone")
		backup := s.Backup()
		for range 2 {
			s.do(flow.RetryAfresh, "a")
			s.do(flow.RetryAfresh, "a")
			s.wantResult("a", 7, nil)
			s.wantNotes("a", 1, -1, 1)
			s.Restore(backup)
		}
		p.want(t, "a 7", 4, 2)
	})
}

func paysInAnUndo(w *workflow.Run, n int) (int, error) {
	w.Undo(func() error { return book(w, w.Key(), -1) })
	w.Undo(func() error {
		_, err := notesAndPays(w, n)
		return err
	})
	return 0, errGivenUp
}

func TestRetryOfAnUndo(t *testing.T) {
	outage(t, paysInAnUndo, workflow.Held, func(t *testing.T, s story, p *provider) {
		s.wantReported("held")
		p.recover()
		s.do(flow.Retry, "a")
		s.wantResult("a", 0, errGivenUp)
		s.wantNotes("a", 1, -1)
		p.want(t, "a 7", 3, 1)
		s.wantReported()
	})
}

func TestSkippedUndoLetsTheOthersRun(t *testing.T) {
	outage(t, paysInAnUndo, workflow.Held, func(_ *testing.T, s story, _ *provider) {
		s.start("waits", hanging)
		time.Sleep(time.Second)
		for _, key := range []string{"a", "waits"} {
			s.do(flow.SkipUndo, key)
			s.wantResult(key, 0, errGivenUp)
			s.wantNotes(key, 1, -1)
			s.wantConflict(flow.SkipUndo, key, "no Undo function")
		}
	})
}

func TestMistakeNeedsAReleaseOrANewRun(t *testing.T) {
	outage(t, func(*workflow.Run, int) (int, error) { panic("oops") }, workflow.Held, func(_ *testing.T, s story, _ *provider) {
		s.wantConflict(flow.RetryAfresh, "a", "oops. Deploy")
		s.wantConflict(flow.SkipUndo, "a", "not in an Undo")
		s.wantConflict(flow.Free, "a", "has not ended")
		s.do(flow.Kill, "a")
		s.wantConflict(flow.Retry, "a", "was killed")
		s.do(flow.Free, "a")
		s.start("a", 8)
	})
}

// parentOf is a workflow whose run "a" has the children "fails" and "hangs".
func parentOf(child function) function {
	return func(w *workflow.Run, n int) (int, error) {
		if w.Key() != "a" {
			return child(w, n)
		}
		fails, hangs := workflow.Child(w, flow, "fails", n), workflow.Child(w, flow, "hangs", hanging)
		if err := fails.Err(); err != nil {
			return 0, err
		}
		return hangs.Wait()
	}
}

func TestRetryOfAParentRetriesItsChildren(t *testing.T) {
	for _, childFirst := range []bool{false, true} {
		outage(t, parentOf(notesAndPays), workflow.Failed, func(t *testing.T, s story, p *provider) {
			s.Skip(3 * time.Hour)
			p.recover()
			if childFirst {
				s.do(flow.Retry, "fails")
				s.wantResult("fails", 7, nil)
				s.wantResult("a", 0, ringcore.ErrService)
			}
			s.do(flow.Retry, "a")
			s.wantResult("a", hanging, nil)
			s.wantNotes("fails", 1)
			s.wantNotes("hangs", 1)
			p.want(t, "fails 7", 3, 1)
			p.want(t, "hangs 99", 2, 1)
		})
	}
}

func TestChildStartsAfreshOnlyOnRequest(t *testing.T) {
	outage(t, parentOf(undoesItsNote), workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Free, "hangs")
		s.do(flow.Retry, "a")
		if status := s.awaitState("a", workflow.Failed, ""); !status.Exhausted || !strings.Contains(status.Problem.Detail, "has been undone") {
			t.Errorf("the status is %+v", status)
		}
		s.wantNotes("hangs", 1, -1)
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", hanging, nil)
		s.wantNotes("fails", 1, -1, 1)
		s.wantNotes("hangs", 1, -1, 1)
	})
}

func TestParentThatStartsAfreshRepeatsItsChild(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			return 0, book(w, "stock", 1)
		}
		w.Undo(func() error { return book(w, "stock", -1) })
		_ = workflow.Child(w, flow, "child", 0).Err()
		return workflow.Do(w, pay, n).Wait()
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("stock", 1, -1, 1)
	})
}

func TestEndUserRepairsNothing(t *testing.T) {
	tell(t, 1, paysInAnUndo, func(t *testing.T, s story) {
		ann := ringcoretest.As(s.Node(0), "ann")
		must(t, flow.Start(t.Context(), ann, "a", 7))
		s.awaitState("a", workflow.Held, "")
		inspect := func(ctx context.Context, on typed.Caller, key string) error {
			_, err := typed.Query[none, workflow.Status]{Service: "flows", Name: "workflow.status"}.Do(ctx, on, key, none{})
			return err
		}
		for i, r := range []repair{flow.Retry, flow.RetryAfresh, flow.SkipUndo, flow.Free, inspect} {
			if err := r(t.Context(), ann, "a"); err == nil || errors.Is(err, ringcore.ErrConflict) {
				t.Errorf("call %d has reached the run: %v", i, err)
			}
		}
	}, pay.By(newProvider().onPay))
}

func TestFailureAfterTheEndLeavesATrace(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		workflow.Do(w, pay, n)
		return 0, nil
	}
	outage(t, fn, workflow.Completed, func(t *testing.T, s story, _ *provider) {
		s.wantWarning("a run of flow has not waited")
		ringcoretest.Eventually(t, "the step has its error", func() error { // a warning shows before its command commits
			if steps := s.awaitState("a", workflow.Completed, "").Steps; steps[0].Error != "the provider is down" {
				return fmt.Errorf("the steps are %+v", steps)
			}
			return nil
		})
		s.start("gone", 7)
		s.do(flow.Free, "gone")
		s.wantWarning("a run of flows has not waited")
	})
}

func TestRepairsLeaveAnotherWorkflowsRunAlone(t *testing.T) {
	other := workflow.Workflow[int, int]{Service: flow.Service, Name: "other"}
	outage(t, paysInAnUndo, workflow.Held, func(t *testing.T, s story, _ *provider) {
		for i, r := range []repair{other.Retry, other.RetryAfresh, other.SkipUndo} {
			if err := r(t.Context(), s.Node(0), "a"); !errors.Is(err, ringcore.ErrNotFound) {
				t.Errorf("call %d: %v", i, err)
			}
		}
		s.do(flow.Kill, "a")
		if err := other.Free(t.Context(), s.Node(0), "a"); !errors.Is(err, ringcore.ErrNotFound) {
			t.Errorf("Free: %v", err)
		}
		s.awaitState("a", workflow.Killed, "")
	})
}
