package workflow_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

// In each case the order is off, and only the notice of that meets the outage.
func TestBulkRetryOverturnsNoDecision(t *testing.T) {
	notify := func(w *workflow.Run) error { return workflow.Do(w, pay, 1).Err() }
	for why, decide := range map[string]func(*workflow.Run) error{
		"business refusal": func(w *workflow.Run) error {
			_ = workflow.Do(w, pay, declined).Err()
			return notify(w)
		},
		"a business refusal": func(w *workflow.Run) error {
			items, _ := workflow.Each(w, pay, []int{declined, 1}, workflow.Pace{})
			return items[1].Err
		},
		"an error of its own": func(w *workflow.Run) error { return errors.Join(errGivenUp, notify(w)) },
		"local error": func(w *workflow.Run) error {
			_, _ = workflow.Local(w, "check", func() (none, error) { return none{}, errRefused })
			return notify(w)
		},
		"timed out": func(w *workflow.Run) error {
			_, _ = w.First(number.Next(w), w.After(time.Second))
			return notify(w)
		},
		"error of its own": func(w *workflow.Run) error {
			_ = notify(w)
			return errors.New("rejected")
		},
	} {
		fn := func(w *workflow.Run, _ int) (int, error) {
			w.Undo(func() error { return book(w, "a", -1) })
			return 0, decide(w)
		}
		t.Run(why, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
				s.wantConflict(retryInBulk, "a", why)
				s.deploy(s.Nodes(), flow.By(notesAndPays))
				if strings.HasSuffix(why, "of its own") { // only a replay tells that
					why = unfit
				}
				s.wantConflict(retryInBulk, "a", why)
			})
			child := func(w *workflow.Run, _ int) (int, error) { return 0, decide(w) }
			outage(t, toleratesChild(child), workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantConflict(retryInBulk, "a", riskyChild) })
		})
	}
}

func TestBulkRetryRepeatsNoStartByACall(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "other" {
			return n, nil
		}
		_ = workflow.Call(w, flow.Command(), "other", n).Err()
		return undoesItsNote(w, n)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantConflict(retryInBulk, "a", riskyChild) })
}

func TestBulkRetryOverturnsNoErrorOfAChildsOwn(t *testing.T) {
	for name, decide := range map[string]func(*workflow.Run) error{
		"undeclared": func(*workflow.Run) error { return errors.New("rejected") },
		"after its parent's cancel": func(w *workflow.Run) error {
			_ = workflow.Do(w, pay, hanging).Err()
			return errGivenUp
		},
	} {
		child := func(w *workflow.Run, _ int) (int, error) {
			w.Undo(func() error { return book(w, "child", -1) })
			return 0, decide(w)
		}
		t.Run(name, func(t *testing.T) {
			outage(t, failsBeside(child), workflow.Failed, func(_ *testing.T, s story, p *provider) {
				p.recover()
				s.do(retryInBulk, "a")
				s.wantWarning("an error of its own")
				s.wantNotes("child", -1)
			})
		})
	}
}

func TestBulkRetryWarnsOfAChildWhoseUndoNeverRan(t *testing.T) {
	child := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return book(w, "child", -1) })
		return n, book(w, "child", 1)
	}
	outage(t, toleratesChild(child), workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.do(retryInBulk, "a")
		s.wantWarning("its own Undo functions never ran")
	})
}
