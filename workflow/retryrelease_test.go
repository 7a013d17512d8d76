package workflow_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

var reported = workflow.Change{Name: "reported"}

// deployReports deploys fn with a further step after its failure.
func (s story) deployReports(fn function, p *provider) {
	reports := func(w *workflow.Run, n int) (int, error) {
		result, err := fn(w, n)
		if err != nil && w.Has(reported) {
			_ = book(w, "reports", 1)
			_ = w.After(time.Second).Err()
		}
		return result, err
	}
	s.deploy(s.Nodes(), flow.By(reports), reported, pay.By(p.onPay))
	s.awaitChange(reported)
}

func TestLongerErrorPathRevivesNoCanceledStep(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		shipment := workflow.Do(w, pay, hanging)
		if _, err := apologizes(w, n); err != nil {
			return 0, err
		}
		return shipment.Wait()
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.deployReports(fn, p)
		s.do(retryInBulk, "a")
		s.wantResult("a", 0, ringcore.ErrService)
		p.want(t, "a 99", 1, 1)
	})
}

func TestLongerErrorPathRepeatsNoRefusal(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		refusal, charge := workflow.Do(w, pay, declined), workflow.Do(w, pay, n)
		_ = refusal.Err()
		return charge.Wait()
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.deployReports(fn, p)
		s.do(retryInBulk, "a")
		s.wantResult("a", 7, nil)
		p.want(t, "a 0", 1, 1)
	})
}

func TestRollbackHidesNoRiskFromABulkRetry(t *testing.T) {
	reasons := map[string]string{"child": riskyChild, "refusal": "business refusal"}
	for name, fails := range map[string]func(*workflow.Run, int) error{
		"child": func(w *workflow.Run, n int) error { return workflow.Child(w, flow, "child", n).Err() },
		"refusal": func(w *workflow.Run, n int) error {
			_ = workflow.Do(w, pay, declined).Err()
			_ = workflow.Do(w, pay, n).Err()
			return errGivenUp
		},
	} {
		old := func(w *workflow.Run, n int) (int, error) {
			if w.Key() == "child" {
				return notesAndPays(w, n)
			}
			w.Undo(func() error { return book(w, "a", -1) })
			return 0, fails(w, n)
		}
		changed := func(w *workflow.Run, n int) (int, error) {
			if w.Has(reported) {
				w.Now()
			}
			return old(w, n)
		}
		t.Run(name, func(t *testing.T) {
			p := newProvider()
			tell(t, 1, changed, func(_ *testing.T, s story) {
				s.awaitChange(reported)
				s.start("a", 7)
				s.awaitState("a", workflow.Failed, "")
				s.deploy(s.Nodes(), flow.By(old), pay.By(p.onPay))
				s.wantConflict(retryInBulk, "a", reasons[name])
			}, reported, pay.By(p.onPay))
		})
	}
}

func TestRetryWarnsOfOtherArgumentsUnderAnOldID(t *testing.T) {
	addsFee := func(w *workflow.Run, n int) (int, error) {
		_, _ = notesAndPays(w, 1)
		return workflow.Do(w, pay, n).Wait()
	}
	outage(t, notesAndPays, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.deploy(s.Nodes(), flow.By(addsFee), pay.By(p.onPay))
		s.do(retryInBulk, "a")
		s.wantResult("a", 7, nil)
		s.wantWarning("step 2 (task pay) with other arguments")
	})
}

func TestBulkRetryStartsNoRunThatThisReleaseRefuses(t *testing.T) {
	outage(t, undoesItsNote, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.deploy(s.Nodes(), flow.By(func(*workflow.Run, int) (int, error) { return 0, errGivenUp }), pay.By(p.onPay))
		s.wantConflict(retryInBulk, "a", unfit)
	})
}

func TestReleaseWithoutTheWorkflowKeepsItsJournal(t *testing.T) {
	outage(t, notesAndPays, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.deploy(s.Nodes(), pay.By(p.onPay))
		s.wantConflict(flow.RetryAfresh, "a", "Deploy a release")
		s.deploy(s.Nodes(), flow.By(notesAndPays), pay.By(p.onPay))
		s.do(flow.Retry, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1)
	})
}

func TestLongerKeepSavesRunsThatHaveFailed(t *testing.T) {
	const day = 24 * time.Hour
	fn := toleratesChild(notesAndPays)
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Retry, "child")
		s.wantResult("child", 7, nil)
		longer := flow
		longer.KeepExhausted = 10 * day
		s.deploy(s.Nodes(), longer.By(fn), pay.By(p.onPay))
		s.Skip(9 * day)
		s.wantReported("failed")
		s.awaitState("a", workflow.Failed, "")
		s.wantResult("child", 7, nil)
		s.Skip(day)
		s.wantReported()
		s.start("a", 8)
	})
}

func TestRollbackThatDropsAnUndoIsNotSilent(t *testing.T) {
	old := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, pay, -n).Err() })
		return notesAndPays(w, n)
	}
	withRefund := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return book(w, "a", -1) })
		return old(w, n)
	}
	outage(t, withRefund, workflow.Held, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.deploy(s.Nodes(), flow.By(old), pay.By(p.onPay))
		s.do(flow.Retry, "a")
		s.awaitState("a", workflow.Failed, "")
		s.wantWarning("fewer Undo functions")
		s.wantConflict(retryInBulk, "a", "removed one of its Undo functions")
	})
}

func TestBulkRetryKnowsThatANewUndoHasNotRun(t *testing.T) {
	withRefund := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, pay, -n).Err() })
		return undoesItsNote(w, n)
	}
	outage(t, undoesItsNote, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.deploy(s.Nodes(), flow.By(withRefund), pay.By(p.onPay))
		s.wantConflict(retryInBulk, "a", unfit)
	})
}
