package workflow

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// wakeOptions are empty in an operator's call.
type wakeOptions struct {
	From int `json:"from,omitzero"` // the index of the first step
}

type wakeReply struct {
	Woken int `json:"woken"` // steps and items; without those that a run with large arguments leaves to further turns
}

// wakeBytesPerTurn is more than other turns write, since a wake stores no result.
const wakeBytesPerTurn = 1 << 20

func wakeCommand(service string) typed.Command[wakeOptions, wakeReply] {
	return typed.Command[wakeOptions, wakeReply]{Service: service, Name: "workflow.wake"}
}

// onWake has the steps and items that wait for their next try tried now. It does not call the function.
func (s *service) onWake(tx *ringcore.Tx, options wakeOptions) (reply wakeReply, _ error) {
	tx.UseReserve()
	t := s.open(tx)
	switch {
	case t == nil && tx.Deferred(): // the run was removed between two turns
		return reply, tx.Err()
	case t == nil:
		return reply, noRun(tx)
	}
	for _, step := range t.Store.LoadSteps() {
		switch {
		case step.Index < options.From, step.Progress != record.StepOpen:
		case t.Store.BytesWritten > wakeBytesPerTurn:
			rest := wakeCommand(s.name)
			return reply, rest.At(tx, rest.Name, tx.Now(), wakeOptions{From: step.Index})
		case step.Kind == record.EachStep:
			pauses := t.Tasks().LiftPauses(step.Name)
			reply.Woken += max(t.pump().Wake(step.LoadBatch(tx)), pauses)
		case step.Kind == record.TaskStep:
			lifted, err := t.Tasks().LiftPause(t.Header.Tag(step))
			if err != nil {
				return reply, err
			}
			written, err := t.Tasks().WakeTask(t.Header.Tag(step))
			if err != nil {
				return reply, err
			}
			if written > 0 || lifted {
				t.Store.BytesWritten += written + 2*step.Cost(tx.Key())
				reply.Woken++
			}
		}
	}
	return reply, tx.Err()
}
