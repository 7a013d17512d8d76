package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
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

	only naming // set by Only
}

// Command returns the typed command that delivers the signal. Use that command's Send method to signal from inside a
// handler, or its Once method to add an idempotency key.
//
// If a handler sends the signal to a run that has failed, the signal is stored, and the run can read it after a
// [Workflow.Retry].
//
// A handler's signal is delivered later, when the key may have another run. If the workflow has Rerun, and the run that
// was open when the signal was sent has since been replaced or deleted, the signal is dropped, and "ringcore cluster
// status" warns. But a handler that sends the next run's start and then a signal reaches that run.
func (g Signal[T]) Command() typed.Command[T, struct{}] {
	return onlyCommand(g.only, typed.Command[T, none]{Service: g.Service, Name: g.Name, Public: g.Public, Internal: g.Internal})
}

// Send stores the signal for the run under key. A run reads the signals of one name in the order in which they arrived.
// If the key has no run, the signal waits for the next run that starts under it.
//
// If the key's run has ended, Send fails with ringcore.ErrConflict. That lasts until the run is deleted (see
// Workflow.Keep). From then on the key has no run, so Send succeeds again. [SendOrStart] also starts a run if none is open.
func (g Signal[T]) Send(ctx context.Context, on typed.Caller, key string, value T) error {
	_, err := g.Command().Do(ctx, on, key, value)
	return err
}

// Next is a step that receives one signal. It consumes the oldest unread signal only when you wait for the step, or
// when [Run.First] returns it.
func (g Signal[T]) Next(w *Run) *Future[T] {
	s := w.replay.Take(record.Target{Kind: record.SignalStep, Name: g.Name}, nil, func(*record.Step) error { return g.checkRegistered(w.service) })
	return newFuture[T](w, s, nil)
}

func (g Signal[T]) checkRegistered(s *service) error {
	if g.Service != s.name || s.signals[g.Name] == nil {
		return s.unregistered("signal")
	}
	return nil
}

// declaredSignal is what a service knows of one of its signals.
type declaredSignal struct {
	public, internal bool
	inspect          decode.Inspector
	named            typed.Method // its command for senders that name a run
	// recode reads a value that has not come through the signal's own command, and returns it as that would store it.
	recode func(*ringcore.Tx, json.RawMessage) (json.RawMessage, error)
}

func (g Signal[T]) register(s *service) typed.Methods {
	if g.only != "" {
		return typed.Methods{typed.Invalid(errNamedPart)}
	}
	s.signals[g.Name] = &declaredSignal{public: g.Public, internal: g.Internal, inspect: decode.Inspect[T], named: g.namedMethod(s), recode: g.recode}
	return typed.Methods{g.Command().By(func(tx *ringcore.Tx, value T) (none, error) {
		encoded, err := typed.Encode(tx, nil, value, nil)
		if err != nil {
			return none{}, err
		}
		return none{}, s.signal(tx, record.Signal{Name: g.Name, Value: encoded})
	})}
}

func (g Signal[T]) namedMethod(s *service) typed.Method {
	anyRun := scope{service: s, public: g.Public, internal: g.Internal}
	return namedCommand(anyRun, g.Name, func(tx *ringcore.Tx, execution string, value T) (none, error) {
		encoded, err := typed.Encode(tx, nil, value, nil)
		if err != nil {
			return none{}, err
		}
		return none{}, anyRun.signal(tx, execution, record.Signal{Name: g.Name, Value: encoded})
	})
}

func (g Signal[T]) recode(tx *ringcore.Tx, sent json.RawMessage) (json.RawMessage, error) {
	var value T
	var err error
	if tx.Deferred() { // its sender may be of another release, and hears of no refusal
		value, _, err = typed.Decode[T](nil, sent)
	} else {
		var strict reflect.Value
		strict, err = jsoncodec.DecodeStrictly(reflect.TypeFor[T](), sent)
		reflect.ValueOf(&value).Elem().Set(strict)
	}
	if err != nil {
		return nil, ringcore.Errorf(ringcore.CodeBadRequest, "the value of the signal %q: %v", g.Name, err)
	}
	return typed.Encode(tx, nil, value, nil)
}

// signal is the turn of a signal.
func (s *service) signal(tx *ringcore.Tx, g record.Signal) error {
	if tx.Caller() != "" {
		if run, _ := record.LoadSummary(tx); !run.VisibleTo(tx.Caller()) {
			return cmp.Or(tx.Err(), noRun(tx))
		}
	}
	t := s.openCaughtUp(tx)
	to := s.runFor(tx, t, address{kind: signalEvent})
	switch {
	case to == earlierRun:
		return dropSignal(tx, g.Name)
	case t == nil:
		if !record.HasSignals(tx) {
			event.SetTimer(tx, event.Resume(s.name), record.SignalPatience)
		}
		return record.StoreEarlySignal(tx, g)
	}
	g.Own = to == presentRun && (t.Header.State.Ended() || t.Header.IsStopping())
	return t.takeSignal(g)
}

// dropSignal warns of a signal whose run is gone. A sender that waits for a reply gets an error.
func dropSignal(tx *ringcore.Tx, name string) error {
	text := fmt.Sprintf("a signal %q was dropped, since it was sent to an earlier run of its key, or over seven days ago, and has arrived too late", name)
	tx.Warn(ringcore.Warning{Kind: record.StraySignal, Subject: name + " late", Text: text + ". If it also holds for the next run, send it again"})
	if tx.Memo().Asked {
		return typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "%s", text))
	}
	return tx.Err()
}

// takeSignal gives the key's present run a signal. If that has ended, it keeps one only for a retry or a waiting start.
func (t *turn) takeSignal(g record.Signal) error {
	tx := t.Tx
	switch {
	case t.Header.MayResume() && tx.Deferred() && !tx.Memo().Asked:
		return t.keepForRetry(g)
	case t.Header.Exhausted:
		return t.conflict("has ended since a step ran out of tries, and " + record.SendAgainAfterRetry)
	case t.Header.State.Ended() && !g.Own && t.Header.HasWaitingStart(tx):
		return cmp.Or(t.storeSignal(g), t.Store.Save())
	case t.Header.CanceledByParent && (t.Header.State == record.Canceled || t.Header.State == record.Failed): // the parent may have run out of tries
		return t.conflict("has ended since its parent cancelled it, and " + record.SendAgainAfterRetry)
	case t.Header.State.Ended():
		return t.conflict("has ended, and reads no more signals")
	}
	if err := t.storeSignal(g); err != nil {
		return err
	}
	tx.UseReserve()
	return t.advance()
}

func (t *turn) storeSignal(g record.Signal) error {
	t.Store.WillHave(record.StoredSignals)
	t.Store.BytesWritten += len(g.Value) + len(g.Start)
	return record.StoreSignal(t.Tx, g, t.Header.NextTime(t.Tx))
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
func (t *turn) keepForRetry(g record.Signal) error {
	if err := t.storeSignal(g); err != nil {
		return err
	}
	if !t.Header.Exhausted {
		t.warnOfUnreadSignals()
	}
	t.retrier().warnFormerParents()
	return t.Store.Save()
}
