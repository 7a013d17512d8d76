package replay

import (
	"slices"
	"strings"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/batch"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Canceler cancels the open steps of a run. It does not call the workflow's function, so Workflow.Kill can use it too.
type Canceler struct{ record.Run }

// CancelAll cancels the open steps of the given kinds. It stops early once this command has written as much as it may;
// the caller then sees Store.Full, and continues in another command.
func (c Canceler) CancelAll(steps []*record.Step, of ...record.Kind) {
	for _, s := range steps {
		if slices.Contains(of, s.Kind) && !c.Store.Full() {
			c.cancelStep(s)
		}
	}
}

// cancelStep cancels an open step. A timer, signal or First ends at once. A task, child or batch is asked to stop, and
// its outcome comes later. A workflow.Call is left alone, since its message cannot be taken back.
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
	case record.SignalStep, record.FirstStep, record.BranchStep:
		c.Store.Settle(s, nil, typed.ErrCanceled)
	}
}

// unreachable reports whether s is a child in a service that this node lacks.
func (c Canceler) unreachable(s *record.Step) bool {
	service, _, _ := strings.Cut(s.Name, "/")
	return s.Kind == record.ChildStep && c.Tx.CheckSend(service) != nil
}

// costOfCancel estimates how many bytes it writes to cancel a task, whose record is stored again with its arguments. A
// step in journal format 1 does not record their size. A command that a timer or message has caused may write only 2
// MiB, so there such a step counts as a quarter of the budget: four tasks fit even with the largest arguments.
func (c Canceler) costOfCancel(s *record.Step) int {
	if s.ArgsSize == 0 && c.Tx.Deferred() {
		return record.BytesPerTurn / 4
	}
	return s.ArgsSize
}
