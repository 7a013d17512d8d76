package workflow

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// SendOrStart is signal-with-start. In one atomic command, it stores a signal for the open run of flow under key, and first
// starts that run with args if there is none. If a run is open already, args is ignored.
//
// With Workflow.Rerun, SendOrStart replaces a run that has ended, as [Workflow.Start] does. Also with Rerun, if a run ends
// without having read the signal, even by a cancel or a timeout, a new run (its successor) starts at once and gets the
// signal. The successor has the args that came with the oldest such signal. Each signal starts one successor at most, so
// a function that never reads it cannot loop. A schedule's run has no successor, nor has a child that a retry of its
// parent may need. [Workflow.Kill] drops the signal, and a run that is out of tries keeps it for [Workflow.Retry].
// "ringcore cluster status" warns of each signal that is dropped.
//
// SendOrStart fails with ringcore.ErrConflict, and stores nothing, if the key has a run of another workflow, or an ended
// run that a start would not replace. Without Rerun, that is any ended run.
//
// A repeated call sends the signal again. [SendOrStartCommand] lets you add an idempotency key. Until all nodes have the
// capability workflow-events, SendOrStart fails with ringcore.ErrNotSupported.
func SendOrStart[T, A, R any](ctx context.Context, on typed.Caller, key string, signal Signal[T], value T, flow Workflow[A, R], args A) error {
	if signal.Service != flow.Service {
		return ringcore.Errorf(ringcore.CodeBadRequest, "the signal %q belongs to service %q, and the workflow %q to service %q: declare both in one service",
			signal.Name, signal.Service, flow.Name, flow.Service)
	}
	command, request := SendOrStartCommand(signal, value, flow, args)
	_, err := command.Do(ctx, on, key, request)
	return err
}

// SendOrStartRequest is the arguments of the command behind [SendOrStart], and the body of its HTTP request.
type SendOrStartRequest[T, A any] struct {
	Signal string `json:"signal"` // its name
	Value  T      `json:"value"`
	Args   A      `json:"args"`
}

// SendOrStartCommand returns the typed command behind [SendOrStart], and its arguments. Use the command's Once method to
// add an idempotency key, or its Send method inside a handler:
//
//	command, request := workflow.SendOrStartCommand(changed, table, sync, account)
//	_, err := command.Once(requestID).Do(ctx, node, key, request)
//
// Its name is that of the workflow with ".send-or-start". End users can call it if the signal and the workflow are both
// Public.
func SendOrStartCommand[T, A, R any](signal Signal[T], value T, flow Workflow[A, R], args A) (typed.Command[SendOrStartRequest[T, A], struct{}], SendOrStartRequest[T, A]) {
	command := sendOrStartOf[T](flow)
	command.Codec = cmp.Or(flow.only, signal.only).ofStart()
	return command, SendOrStartRequest[T, A]{Signal: signal.Name, Value: value, Args: args}
}

func sendOrStartOf[T, A, R any](f Workflow[A, R]) typed.Command[SendOrStartRequest[T, A], none] {
	return typed.Command[SendOrStartRequest[T, A], none]{Service: f.Service, Name: f.Name + ".send-or-start", Public: f.Public}
}

// sendOrStartMethod serves all signals of the service, so it takes the value as JSON.
func (f Workflow[A, R]) sendOrStartMethod(s *service) typed.Method {
	return sendOrStartOf[json.RawMessage](f).By(func(tx *ringcore.Tx, r SendOrStartRequest[json.RawMessage, A]) (none, error) {
		args, err := typed.Encode(tx, nil, r.Args, nil)
		if err != nil {
			return none{}, err
		}
		return none{}, s.sendOrStart(tx, record.Origin{Workflow: f.Name, Args: args, Caller: tx.Caller()}, r.Signal, r.Value)
	}).Carrying(signalIn)
}

// signalIn returns the signal's name in a SendOrStartRequest, as the handler reads it; "" if the request is malformed.
func signalIn(request []byte) string {
	var r SendOrStartRequest[json.RawMessage, json.RawMessage]
	if err := (typed.JSON{}).Unmarshal(request, &r); err != nil {
		return ""
	}
	return r.Signal
}

func (s *service) sendOrStart(tx *ringcore.Tx, o record.Origin, name string, value json.RawMessage) error {
	if tx.Capability(record.EventsCapability) == 0 { // an older leader would start no successor
		return needsCapability("SendOrStart", record.EventsCapability)
	}
	g, err := s.admitSignal(tx, name, value)
	if err != nil {
		return err
	}
	if why := s.checkStart(tx, &o); why != nil {
		return typed.Permanent(why)
	}
	if s.workflows[o.Workflow].rerun {
		g.Start = o.Args
	}
	t := s.openCaughtUp(tx)
	switch to := s.runFor(tx, t, address{kind: signalOrStartEvent, origin: &o}); {
	case tx.Err() != nil:
		return tx.Err()
	case t == nil:
		o.Seed = s.seedOfStart(tx, o.Workflow)
	case !t.isRunOf(o.Workflow, o.Caller):
		return typed.Permanent(hasAnotherRun(tx))
	case to == presentRun, t.Header.HasWaitingStart(tx): // that start brings the next run
		return t.takeSignal(g)
	default:
		o.Seed = t.seedOfSuccessor(tx.Now().UnixMicro())
		if memo := tx.Memo(); memo.Due != 0 { // what was sent while the ended run was open is not for the new one
			memo.Due = max(memo.Due, t.Header.EndedBy(tx.Now()))
		}
	}
	return s.startNext(tx, t, o, nil, &g)
}

// admitSignal makes the checks that the signal's own command would make.
func (s *service) admitSignal(tx *ringcore.Tx, name string, value json.RawMessage) (g record.Signal, err error) {
	declared := s.signals[name]
	switch {
	case declared == nil && tx.Deferred(): // a later release may have it
		return g, ringcore.Errorf(ringcore.CodeNotSupported, "there is no signal %q here: its sender may be of another release", name)
	case declared == nil:
		return g, ringcore.Errorf(ringcore.CodeBadRequest, "service %s has no signal %q: name one that is passed to workflow.Service", s.name, name)
	case declared.internal && !tx.Deferred():
		return g, ringcore.Errorf(ringcore.CodeRefused, "the signal %q is internal: only timers, messages and tasks send it", name)
	case !declared.public && tx.Caller() != "":
		return g, ringcore.Errorf(wire.Forbidden, "the signal %q is not public: end users cannot send it", name)
	}
	value, err = declared.recode(tx, value)
	return record.Signal{Name: name, Value: value}, err
}

// findSuccessor returns the start of the key's next run, if the run that has just ended leaves an unread signal that asks
// for one. Otherwise it returns nil.
func (t *turn) findSuccessor() *record.Successor {
	if !t.Store.MayHave(record.StoredSignals) || t.Header.State == record.Killed || !t.service.reruns(t.Tx, t.Header.Workflow) {
		return nil
	}
	next := record.NextSuccessor(t.Tx)
	if next == nil || t.service.schedules.Reserves(t.Tx) || t.Header.HasWaitingStart(t.Tx) || t.refuseRerun(t.Store.LoadOrigin(), nil) != nil {
		return nil
	}
	return next
}

// startSuccessor replaces the run in the command that has ended it. So nobody finds the key without an open run while a
// signal waits for one. The new run takes its first steps in a turn of its own, since this one may have written much.
func (t *turn) startSuccessor() error {
	next := t.successor
	o := record.Origin{Workflow: t.Header.Workflow, Args: next.Args, Caller: t.Store.LoadOrigin().Caller, Seed: t.seedOfSuccessor(next.At)}
	previousEnd := t.makeWay()
	next.NoteStarted(t.Tx)
	t.successor = nil
	t.memory = newRun(t.Tx, o, previousEnd)
	t.create(o)
	event.SetTimer(t.Tx, event.Resume(t.service.name), 0)
	return t.Store.Save()
}

// seedOfSuccessor follows from this run and the arrival of the signal, so a restore that brings both back repeats it.
func (t *turn) seedOfSuccessor(signalAt int64) string {
	return record.Derive(t.Store.LoadOrigin().Seed, "successor", signalAt)
}
