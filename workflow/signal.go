package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/decode"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Signal declares a value that runs wait for, such as an approval. Pass it to [Service].
type Signal[T any] struct {
	Service string
	Name    string // unique among the service's commands, signals and workflows; keep it stable across releases
	// Public lets end users (the authenticated users of your application) send the signal to runs that they have
	// started themselves. For another rule, such as approval by a manager, write a public command that checks its
	// caller, and then sends the signal with Command().Send.
	Public bool
	// Internal lets only the code of services send the signal, through [Signal.Command]: their handlers, timers, tasks
	// and workflows. Clients and HTTP callers are refused. Use it if a command of yours validates the signal and then
	// sends it, so that callers cannot bypass that command.
	Internal bool
}

// Command returns the typed command that delivers the signal. Use that command's Send method to signal from inside a
// handler, or its Once method to add an idempotency key.
//
// If a handler sends the signal to a run that has failed, the signal is stored, and the run can read it after a
// [Workflow.Retry].
func (g Signal[T]) Command() typed.Command[T, struct{}] {
	return typed.Command[T, none]{Service: g.Service, Name: g.Name, Public: g.Public, Internal: g.Internal}
}

// Send stores the signal for the run under key. A run reads the signals of one name in the order in which they arrived.
// If the key has no run, the signal waits for the next run that starts under it.
//
// If the key's run has ended, Send fails with ringcore.ErrConflict. That lasts until the run is deleted (see
// Workflow.Keep). From then on the key has no run, so Send succeeds again.
func (g Signal[T]) Send(ctx context.Context, on typed.Caller, key string, value T) error {
	_, err := g.Command().Do(ctx, on, key, value)
	return err
}

// Next is a step that receives one signal. It consumes the oldest unread signal only when you wait for the step, or
// when [Run.First] returns it.
func (g Signal[T]) Next(w *Run) *Future[T] {
	s := w.replay.Take(record.Target{Kind: record.SignalStep, Name: g.Name}, nil, func(*record.Step) error {
		if g.Service != w.service.name || w.service.signals[g.Name] == nil {
			return w.service.unregistered("signal")
		}
		return nil
	})
	return newFuture[T](w, s, nil)
}

func (g Signal[T]) register(s *service) typed.Methods {
	s.signals[g.Name] = decode.Inspect[T]
	return typed.Methods{g.Command().By(func(tx *ringcore.Tx, value T) (none, error) {
		encoded, err := typed.Encode(tx, nil, value, nil)
		if err != nil {
			return none{}, err
		}
		return none{}, s.signal(tx, g.Name, encoded)
	})}
}

// signal is the turn of a signal.
func (s *service) signal(tx *ringcore.Tx, name string, value json.RawMessage) error {
	if tx.Caller() != "" {
		if run, _ := record.LoadSummary(tx); !run.VisibleTo(tx.Caller()) {
			return cmp.Or(tx.Err(), noRun(tx))
		}
	}
	t := s.openCaughtUp(tx)
	switch {
	case t == nil:
		if !record.HasSignals(tx) {
			event.SetTimer(tx, event.Resume(s.name), record.SignalPatience)
		}
		return record.StoreEarlySignal(tx, name, value)
	case t.Header.MayResume() && tx.Deferred() && !tx.Memo().Asked:
		return t.keepForRetry(name, value)
	case t.Header.Exhausted:
		return t.conflict("has ended since a step ran out of tries, and " + record.SendAgainAfterRetry)
	case t.Header.State.Ended() && t.Header.HasWaitingStart(tx):
		return t.keepForNextRun(name, value)
	case t.Header.CanceledByParent && (t.Header.State == record.Canceled || t.Header.State == record.Failed): // the parent may have run out of tries
		return t.conflict("has ended since its parent cancelled it, and " + record.SendAgainAfterRetry)
	case t.Header.State.Ended():
		return typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "the run %q has ended, and reads no more signals", tx.Key()))
	}
	if err := record.StoreSignal(tx, name, t.Header.NextTime(tx), value); err != nil {
		return err
	}
	tx.UseReserve()
	t.Store.WillHave(record.StoredSignals)
	t.Store.BytesWritten += len(value)
	return t.advance()
}

// remindOfSignals warns, once a day, of the signals of a key without a run.
func (s *service) remindOfSignals(tx *ringcore.Tx) {
	for name := range record.UnreadCounts(tx) {
		text := fmt.Sprintf("a signal %q is waiting, and no run has started under its key for a day: start one, or remove the signal with ringcore workflow kill", name)
		tx.Warn(ringcore.Warning{Kind: record.StraySignal, Subject: name, Text: text})
		event.SetTimer(tx, event.Resume(s.name), record.SignalPatience)
	}
}

// keepForRetry stores a signal for a run that has failed. Its sender would hear of no error, so it could not send it again.
func (t *turn) keepForRetry(name string, value json.RawMessage) error {
	if err := record.StoreSignal(t.Tx, name, t.Header.NextTime(t.Tx), value); err != nil {
		return err
	}
	t.Store.WillHave(record.StoredSignals)
	if !t.Header.Exhausted {
		t.warnOfUnreadSignals()
	}
	t.retrier().warnFormerParents()
	return t.Store.Save()
}

// keepForNextRun stores a signal for the child whose start is about to replace the ended run.
func (t *turn) keepForNextRun(name string, value json.RawMessage) error {
	if err := record.StoreSignal(t.Tx, name, t.Header.NextTime(t.Tx), value); err != nil {
		return err
	}
	t.Store.WillHave(record.StoredSignals)
	return t.Store.Save()
}
