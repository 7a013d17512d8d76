package workflow_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has programs whose tasks run out of tries in an outage.

func TestBulkRetryRepeatsNoStepWithoutItsOwnUndo(t *testing.T) {
	// A key spells its program. The last step meets the outage.
	fn := func(w *workflow.Run, n int) (_ int, err error) {
		for word := range strings.FieldsSeq(w.Key()) {
			switch word {
			case "undo":
				w.Undo(func() error { return book(w, "undone", 1) })
			case "idle-undo":
				w.Undo(func() error { return nil })
			case "call":
				err = book(w, "done", 1)
			case "task":
				err = workflow.Do(w, double, 1).Err()
			case "batch":
				_, err = workflow.Each(w, double, []int{1}, workflow.Pace{})
			case "local":
				_, err = workflow.Local(w, "id", func() (int, error) { return 1, nil })
			case "update":
				_, err = workflow.Update(w, "set", func(*int) (int, error) { return 1, nil })
			case "down":
				err = workflow.Do(w, pay, n).Err()
			}
		}
		return 0, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		for key, lacking := range map[string]string{
			"undo call task down":                 "step 2 (task double)",
			"undo undo call task undo down":       "step 2 (task double)",
			"undo call idle-undo task undo down":  "step 2 (task double)",
			"task undo down":                      "step 1 (task double)",
			"batch undo down":                     "step 1 (each double)",
			"update undo down":                    "step 1 (local set)",
			"undo call down":                      "step 2 (task pay)", // its reply may have been lost
			"undo local call undo task undo down": "",
		} {
			s.start(key, 7)
			s.awaitState(key, workflow.Failed, "")
			if lacking == "" {
				s.do(retryInBulk, key)
				continue
			}
			s.wantConflict(retryInBulk, key, lacking+" may have taken effect")
			plan := typed.Query[map[string]bool, map[string]string]{Service: "flows", Name: "workflow.retry-plan"}
			reply, err := plan.Do(t.Context(), s.Node(0), key, map[string]bool{"afresh": true})
			if !strings.Contains(reply["repeats"], lacking+", NOT undone") {
				t.Errorf("%s: the plan is %v, %v", key, reply, err)
			}
		}
	}, pay.By(newProvider().onPay))
}

func TestAdviceForAnUndoneRunIsToWaitNextTime(t *testing.T) {
	outage(t, undoesItsNote, workflow.Failed, func(t *testing.T, s story, _ *provider) {
		if err := flow.Retry(t.Context(), s.Node(0), "a"); err == nil || strings.Contains(err.Error(), "afresh") {
			t.Errorf("the retry says %v", err)
		}
		time.Sleep(30 * time.Second)
		status, err := s.Node(0).Admin().Status(t.Context())
		if !strings.Contains(strings.Join(status.Warnings, "\n"), "Forever") {
			t.Errorf("status says %q, %v", status.Warnings, err)
		}
	})
}

func TestCompletedRunRetriesTheItemsOfItsLastStep(t *testing.T) {
	fn := func(w *workflow.Run, n int) (sum int, _ error) {
		outcomes, err := workflow.Each(w, pay, []int{declined, n}, workflow.Pace{})
		if w.Key() == "goes on" {
			w.Now()
		}
		return outcomes[1].Value, err
	}
	outage(t, fn, workflow.Completed, func(t *testing.T, s story, p *provider) {
		s.start("goes on", 7)
		s.wantResult("goes on", 0, nil)
		p.recover()
		for range 2 {
			s.do(flow.Retry, "a")
			s.wantResult("a", 7, nil)
		}
		p.want(t, "a 7", 3, 1)
		p.want(t, "a 0", 1, 1)
		s.do(flow.RetryAfresh, "goes on")
		s.wantResult("goes on", 0, nil)
		s.wantWarning("cannot be retried")
	})
}

func TestForwardedSignalWaitsForTheRetry(t *testing.T) {
	forward := typed.Command[string, none]{Service: "flows", Name: "forward"}
	onForward := func(tx *ringcore.Tx, to string) (none, error) { return none{}, number.Command().Send(tx, to, 5) }
	fn := func(w *workflow.Run, n int) (int, error) {
		if _, err := notesAndPays(w, n); err != nil {
			return 0, err
		}
		return readsOne(w, n)
	}
	p := newProvider()
	tell(t, 1, parentOf(fn), func(t *testing.T, s story) {
		for _, key := range []string{"a", "freed"} {
			s.start(key, 7)
			s.awaitState(key, workflow.Failed, "")
		}
		for _, key := range []string{"fails", "hangs", "freed"} {
			_, err := forward.Do(t.Context(), s.Node(0), "customer", key)
			must(t, err)
		}
		s.Skip(time.Hour)
		p.recover()
		s.do(flow.Retry, "a")
		s.awaitState("a", workflow.Completed, "")
		s.wantResult("a", 5, nil)
		s.do(flow.Free, "freed")
		s.wantWarning("without reading a signal")
	}, pay.By(p.onPay), forward.By(onForward))
}

func TestExhaustionDoesNotDependOnWording(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		text := workflow.Do(w, pay, n).Err().Error()
		_, sameText := workflow.Local(w, "check", func() (none, error) { return none{}, errors.New(text) })
		if w.Key() == "another step" {
			return 0, sameText
		}
		return 0, fmt.Errorf("%w: %s", errGivenUp, w.Key())
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		for _, key := range []string{"the provider is down", "the provider is away", "another step"} {
			s.start(key, 7)
			if s.awaitState(key, workflow.Failed, "").Exhausted {
				t.Errorf("%q counts as exhausted", key)
			}
		}
	}, pay.By(newProvider().onPay))
}

func TestTriesAndErrorsOutlastARetry(t *testing.T) {
	type details struct {
		Steps   []map[string]any
		Earlier []map[string]any `json:"earlier_errors"`
	}
	outage(t, notesAndPays, workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Retry, "a")
		s.wantResult("a", 7, nil)
		d, err := typed.Query[none, details]{Service: "flows", Name: "workflow.status"}.Do(t.Context(), s.Node(0), "a", none{})
		must(t, err)
		if step := d.Steps[1]; step["tries"] != 3.0 || step["last_error"] != "the provider is down" {
			t.Errorf("the step is %v", step)
		}
		if len(d.Earlier) != 1 || d.Earlier[0]["step"] != 2.0 || d.Earlier[0]["error"] != "the provider is down" {
			t.Errorf("the earlier errors are %v", d.Earlier)
		}
	})
}
