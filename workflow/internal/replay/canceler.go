package replay

import (
	"slices"
	"strings"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/batch"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Canceler cancels the steps of a run. It needs no replay, so a kill uses it too.
type Canceler struct{ record.Run }

// CancelAll cancels the steps of some kinds, until the turn is full.
func (c Canceler) CancelAll(steps []*record.Step, of ...record.Kind) {
	for _, s := range steps {
		if slices.Contains(of, s.Kind) && !c.Store.Full() {
			c.cancelStep(s)
		}
	}
}

// cancelStep ends an open step, or asks it to end. A call cannot be taken back.
func (c Canceler) cancelStep(s *record.Step) {
	if s.Progress != record.StepOpen || c.unreachable(s) {
		return
	}
	c.Store.BytesWritten += s.Cost(c.Tx.Key())
	switch s.Kind {
	case record.TaskStep:
		c.Store.BytesWritten += c.costOfCancel(s)
		c.Tx.Cancel(c.Header.Tag(s))
		s.Progress = record.StepCanceling
		c.Store.StoreStep(s)
	case record.ChildStep:
		service, _, _ := strings.Cut(s.Name, "/")
		c.Tx.Fail(event.CancelChild(service).Send(c.Tx, s.Key, c.AsParent(s)))
		s.Progress = record.StepCanceling
		c.Store.StoreStep(s)
	case record.EachStep:
		batch.Pump{Run: c.Run}.SetPumpTimer(s, c.Tx.Now())
		s.Progress = record.StepCanceling
		c.Store.StoreStep(s)
	case record.TimerStep:
		c.Tx.Cancel(c.Header.Tag(s))
		c.Store.Settle(s, nil, typed.ErrCanceled)
	case record.SignalStep, record.FirstStep:
		c.Store.Settle(s, nil, typed.ErrCanceled)
	}
}

// unreachable reports whether s is a child in a service that this node lacks.
func (c Canceler) unreachable(s *record.Step) bool {
	service, _, _ := strings.Cut(s.Name, "/")
	return s.Kind == record.ChildStep && c.Tx.CheckSend(service) != nil
}

// costOfCancel estimates the size of a task, which a cancel stores again. Format 1 does not tell it, so a turn with
// little room cancels only as many as would fit with arguments of MaxValue.
func (c Canceler) costOfCancel(s *record.Step) int {
	if s.ArgsSize == 0 && c.Tx.Deferred() {
		return record.BytesPerTurn / 4
	}
	return s.ArgsSize
}
