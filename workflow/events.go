package workflow

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has the handlers of what can happen to a run, but for starts, signals and cancels. Each is one turn.

func (s *service) onChild(tx *ringcore.Tx, c event.ChildStart) (none, error) {
	if _, canceled, _ := record.EarlyCancels.Get(tx, c.Parent.Tag); canceled {
		tx.Map(record.EarlyCancelsMap).Delete([]byte(c.Parent.Tag))
		record.TakeWaitingStart(tx, c.Parent.Tag) // the run for which it waited may have been freed
		return none{}, tx.Err()
	}
	if c.Retry != nil {
		return none{}, s.retryChild(tx, &c)
	}
	return none{}, s.startChild(tx, &c)
}

// onAnswer stores the outcome of a step, also after the end of its run.
func (s *service) onAnswer(tx *ringcore.Tx, a typed.Answer[json.RawMessage]) (none, error) {
	t := s.open(tx)
	tag, risky := strings.CutSuffix(a.Tag, riskySuffix)
	at := record.ParseTag(tag)
	to := s.runFor(tx, t, address{kind: outcomeEvent, journal: at.Run})
	if t == nil {
		gone := s.newTurn(record.NewStore(tx, record.Header{Workflow: s.name}))
		gone.warnOfDropped(a.Problem)
		s.disownOrphan(tx, a)
		return none{}, tx.Err()
	}
	if risky {
		return none{}, t.retrier().noteRiskyChild(at)
	}
	if tx.Retried() {
		t.warnIfOvertaken(at.Run, at.Index)
	}
	if t.Header.State.Ended() || to == earlierRun {
		t.warnOfDropped(a.Problem)
	}
	if to == earlierRun {
		if t.Store.LoadOrigin().Afresh == 0 { // else it may come back to the children of its earlier journal
			s.disownOrphan(tx, a)
		}
		return none{}, tx.Err()
	}
	answered := t.Store.LoadStep(at.Index)
	if answered == nil || t.Header.Tag(answered) != a.Tag { // a restore has set the run back, or the other key
		return none{}, tx.Err()
	}
	if answered.Done() {
		t.warnOfLostResult(answered, a.Problem)
		return none{}, tx.Err()
	}
	if answered.Kind == record.ChildStep && answered.Progress == record.StepCanceling && a.Problem == nil {
		t.Header.Course.NoteLateChild(at.Index)
	}
	wasOpen := answered.Progress == record.StepOpen
	answered.CountTries(t.Tasks().FailedTries(), a.Problem)
	t.Store.SettleAt(answered, t.Header.NextTime(tx), a.Value, a.Problem)
	tx.UseReserve()
	t.Header.Gathering.Count(answered)
	if !slices.Contains(t.Header.Waiting, at.Index) && !t.Header.Gathering.Postponed {
		t.warnIfUnnoticed(answered)
		if wasOpen && t.Header.State.Ended() {
			t.disownLateChild(answered)
		}
		return none{}, t.Store.Save()
	}
	t.Store.BytesWritten += len(a.Value)
	return none{}, t.advanceSoon()
}

func (s *service) onResume(tx *ringcore.Tx, _ none) (none, error) {
	switch t := s.open(tx); {
	case t == nil:
		s.remindOfSignals(tx)
	case t.Header.Closing:
		return none{}, t.closeSteps()
	case t.Header.Gathering.Postponed:
		tx.UseReserve() // like the answers that it stands for
		return none{}, t.advance()
	case !t.Header.State.Ended():
		return none{}, t.advance()
	}
	return none{}, tx.Err()
}

func (t *turn) setOverdueTimer(after time.Duration) {
	t.Store.WillHave(record.OverdueTimer)
	event.SetTimer(t.Tx, event.Overdue(t.service.name), after)
}

// overdueReminder is how often an overdue run renews its warning.
const overdueReminder = 5 * time.Minute

func (s *service) onOverdue(tx *ringcore.Tx, _ none) (none, error) {
	t := s.openRunning(tx)
	if t == nil {
		return none{}, tx.Err()
	}
	age := tx.Now().Sub(time.UnixMicro(t.Header.Started)).Round(time.Second)
	t.Store.Warn("run_overdue", overdueReminder, fmt.Sprintf("has not ended after %v", age))
	t.Header.MarkOverdue()
	t.MuteTrace()
	t.setOverdueTimer(overdueReminder)
	return none{}, t.Store.Save()
}
