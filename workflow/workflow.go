package workflow

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/decode"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// Workflow declares a workflow with arguments A and result R, both stored as JSON. Each run is identified by a key.
// A key has at most one run at a time, among all workflows of its service.
type Workflow[A, R any] struct {
	Service string
	Name    string // unique among the service's commands, signals and workflows; keep it stable across releases

	// Keep is how long a run that has ended keeps its key and its result; 24 hours if zero.
	Keep time.Duration
	// Overdue is the age from which the cluster's status warns of a run that has not ended; never if zero.
	Overdue time.Duration
	// Public lets end users start runs, and see and cancel those that they have started.
	Public bool
	// KeepExhausted replaces Keep for a run that failed because a step ran out of tries. It is how long you have to
	// retry that run. If zero, it is Keep; if both are zero, 7 days.
	KeepExhausted time.Duration
	// Rerun lets a key run again: a start replaces the key's ended run in one command, as [Workflow.Free] and a start
	// would. The new run takes all steps again, with new values of run.ID. That holds for a start by [Workflow.Start],
	// [Child], a message, a timer or HTTP.
	//
	// A start never replaces a run that is open, and still joins one with the same arguments. It fails with
	// ringcore.ErrConflict if the run is out of tries, is a child that a retry of its parent may need, or belongs to
	// another workflow or end user. So it does if the run was cancelled and is still open; only a [Child] joins that.
	//
	// Ringcore knows a start that a restore, a parent or a schedule repeats, and that one joins the run as before. It
	// cannot know a caller's repeat: if Start is called again after an error, the first run may have ended, and the work
	// is done twice. So wherever a caller may repeat a start, give it an idempotency key:
	//
	//	_, err := sync.Command().Once(requestID).Do(ctx, node, key, args)
	//
	// Replacing a run needs the capability workflow-rerun, and fails with ringcore.ErrNotSupported without it.
	Rerun bool

	// Resident lets the function of a long run stay in memory between its steps, so that a late step costs no more than
	// an early one. Its deferred functions then run later, perhaps minutes after a wait: hold no lock across a wait. The
	// function must still be deterministic, since the run is replayed after a failover, when it has been idle, or when
	// the node has no room. Nothing is stored, so any release may set or remove it.
	Resident bool
}

// Errors with which a run can end.
var (
	// ErrCanceled is what the present wait of a cancelled run returns, and the outcome of a cancelled step.
	ErrCanceled = typed.ErrCanceled
	// ErrKilled ends a run that was stopped without running any more of its code.
	ErrKilled = typed.NewError("killed", 409)
	// ErrTooLong ends a run that has reached a limit such as MaxSteps, after its Undo functions. See Workflow.Restart.
	ErrTooLong = replay.ErrTooLong
)

type none = struct{}

// wholeOutcome is an outcome for an R with a method IsZero. omitzero would ask that, and leave out 0 EUR with its currency.
type wholeOutcome[R any] struct {
	Ended   bool           `json:"ended"`
	Value   *R             `json:"value,omitempty"`
	Problem *typed.Problem `json:"problem,omitempty"`
}

// Command returns the typed command that starts a run. Use that command's Send method to start a run from inside a
// handler, or its Once method to add an idempotency key.
func (f Workflow[A, R]) Command() typed.Command[A, struct{}] {
	return typed.Command[A, none]{Service: f.Service, Name: f.Name, Public: f.Public}
}

func (f Workflow[A, R]) result() typed.Query[none, record.Outcome[R]] {
	return typed.Query[none, record.Outcome[R]]{Service: f.Service, Name: f.Name + ".result", Public: f.Public}
}

// Status is the query for the state and the steps of a run. It can be followed. End users are not shown the steps.
func (f Workflow[A, R]) Status() typed.Query[struct{}, Status] {
	return typed.Query[none, Status]{Service: f.Service, Name: f.Name + ".status", Public: f.Public}
}

// CancelCommand returns the typed command behind [Workflow.Cancel]. Use its Send method to cancel a run from inside a
// handler, or pass it to [Call].
//
// It never cancels a later run: one whose start was requested after the message was sent, or after the timer was due.
// So a handler that starts a run and cancels it must send the start first. If there is no run to cancel, a message or a
// timer does nothing, and an Ask or a Call gets ringcore.ErrNotFound at once.
func (f Workflow[A, R]) CancelCommand() typed.Command[struct{}, struct{}] {
	return typed.Command[none, none]{Service: f.Service, Name: f.Name + ".cancel", Public: f.Public}
}

// Start begins a run under key, and returns once the run is stored. If the key already has a run of f with the same
// arguments, Start does nothing, so it is safe to repeat after any error. Start fails with ringcore.ErrConflict if
// the key has a different run, or one that failed because a step ran out of tries; use [Workflow.Retry] for that
// one.
//
// An ended run is deleted after Keep, and a repeat then starts a new one. examples/recipes/shop.go guards against that.
// With Rerun, Start replaces an ended run at once, and is safe to repeat only with an idempotency key.
func (f Workflow[A, R]) Start(ctx context.Context, on typed.Caller, key string, args A) error {
	_, err := f.Command().Do(ctx, on, key, args)
	return err
}

// Result waits for the end of the run under key, also through outages, and returns what its function has returned.
// The function's error is a *typed.Problem. Without a run, Result fails with ringcore.ErrNotFound. If a start
// replaces the run (see Rerun) before Result has seen its end, Result waits for the new one.
func (f Workflow[A, R]) Result(ctx context.Context, on typed.Caller, key string) (R, error) {
	var zero R
	var last error
	for o, err := range f.result().FollowFrom(ctx, on, key, none{}, record.Outcome[R]{}) {
		if err == nil && o.Ended {
			return typed.Answer[R]{Value: o.Value, Problem: o.Problem}.Result()
		}
		if err != nil && !transient(err) {
			return zero, err
		}
		last = err
	}
	return zero, cmp.Or(ctx.Err(), last, ringcore.ErrUnavailable)
}

func transient(err error) bool {
	coded, ok := errors.AsType[*ringcore.Error](err)
	return ok && coded.Code.Transient()
}

// Cancel interrupts the run's current wait, which returns ErrCanceled. If the function continues, a second Cancel
// interrupts another wait.
//
// A run that is compensating or has ended keeps its result, but [Workflow.Retry] then refuses it. Cancel fails with
// ringcore.ErrConflict if an earlier cancel has not interrupted a wait yet, or the run has completed despite one.
func (f Workflow[A, R]) Cancel(ctx context.Context, on typed.Caller, key string) error {
	_, err := f.CancelCommand().Do(ctx, on, key, none{})
	return err
}

// Kill ends the run at once with ErrKilled, even if it is held (suspended). Its tasks and children are cancelled,
// and no Undo function runs. If the key has no run, Kill removes the signals that were sent to it in advance.
// On a run that has already failed, it acts like Cancel.
func (f Workflow[A, R]) Kill(ctx context.Context, on typed.Caller, key string) error {
	_, err := killCommand(f.Service).Do(ctx, on, key, none{})
	return err
}

// Restart is continue-as-new: return its result from the workflow function.
// The run then begins again with the given arguments
// and an empty journal, and keeps its unread signals. Its Undo functions are discarded. A workflow that never ends must
// restart before its journal is full. Stored fields of the current arguments that this release does not know are
// carried over, unless they are retired ([typed.Retiring]).
//
//	return renew.Restart(next)
func (f Workflow[A, R]) Restart(args A) (R, error) {
	var zero R
	return zero, &replay.Restart{Workflow: f.Name, Encode: func(r *replay.Replay, former []byte) json.RawMessage { return replay.Storable(r, args, former) }}
}

// By sets the workflow's function, which must be deterministic: see the package documentation.
func (f Workflow[A, R]) By(fn func(w *Run, args A) (R, error)) Part {
	d := &definition{name: f.Name, keep: cmp.Or(f.Keep, defaultKeep), overdue: f.Overdue, sameArgs: sameJSON[A], unread: unreadBy[A]}
	d.resident = f.Resident
	d.args = jsoncodec.ShapeOf[A]()
	d.keepExhausted = f.keepExhausted()
	d.rerun = f.Rerun
	d.call = func(w *Run, args json.RawMessage) (json.RawMessage, error) {
		result, err := fn(w, mustDecode[A](w, nil, args, "the run's arguments", w.replay.Header.Course.Carried...))
		if err != nil {
			return nil, err
		}
		return replay.Storable(w.replay, result, nil), nil
	}
	d.checkResult = func(tx *ringcore.Tx) error {
		run, _ := record.LoadSummary(tx)
		_, err := f.onResult(tx, run)
		return err
	}
	d.methods = f.methods
	return d
}

// methods are what callers of f use.
func (f Workflow[A, R]) methods(s *service) typed.Methods {
	onStart := func(tx *ringcore.Tx, args A) (none, error) {
		encoded, err := typed.Encode(tx, nil, args, nil)
		if err != nil {
			return none{}, err
		}
		return none{}, s.start(tx, record.Origin{Workflow: f.Name, Args: encoded, Caller: tx.Caller()}, nil)
	}
	return typed.Methods{
		f.Command().By(onStart),
		f.resultMethod(),
		f.Status().By(onlyRunsOf(f.Name, s.onStatus)),
		f.CancelCommand().By(s.onCancelOf(f.Name)),
	}
}

func (f Workflow[A, R]) resultMethod() typed.Method {
	type zeroer interface{ IsZero() bool }
	_, asksValue := any(*new(R)).(zeroer)
	_, asksPointer := any(new(R)).(zeroer)
	if asksValue || asksPointer {
		return typed.Query[none, wholeOutcome[R]](f.result()).By(onlyRunsOf(f.Name, f.onWholeResult))
	}
	return f.result().By(onlyRunsOf(f.Name, f.onResult))
}

func (f Workflow[A, R]) onWholeResult(tx *ringcore.Tx, run record.Summary) (wholeOutcome[R], error) {
	o, err := f.onResult(tx, run)
	whole := wholeOutcome[R]{Ended: o.Ended, Problem: o.Problem}
	if !reflect.ValueOf(&o.Value).Elem().IsZero() {
		whole.Value = &o.Value
	}
	return whole, err
}

// onResult reads nothing that a turn changes, so those who follow it sleep until the run ends.
func (f Workflow[A, R]) onResult(tx *ringcore.Tx, run record.Summary) (record.Outcome[R], error) {
	if run.Value == nil {
		return record.Outcome[R]{Ended: run.Ended, Problem: run.ProblemFor(tx.Caller())}, nil
	}
	value, unread, err := decode.Value[R](nil, run.Value)
	decode.WarnOfMisread[R](tx, f.Name, "its result", unread)
	if err != nil {
		// The first operand gives the code. The second is wrapped too, which keeps its text from end users.
		return record.Outcome[R]{}, fmt.Errorf("the run has completed, and this release cannot read its result: %[2]w: %[1]w", ringcore.ErrService, err)
	}
	return record.Outcome[R]{Ended: true, Value: value}, nil
}

// onlyRunsOf returns handler for the keys that have a run of the workflow, which the caller may see.
func onlyRunsOf[R any](workflow string, handler func(*ringcore.Tx, record.Summary) (R, error)) func(*ringcore.Tx, none) (R, error) {
	return func(tx *ringcore.Tx, _ none) (reply R, _ error) {
		run, found := record.LoadSummary(tx)
		if err := tx.Err(); err != nil {
			return reply, err
		}
		if !found || run.Workflow != workflow || !run.VisibleTo(tx.Caller()) {
			return reply, noRun(tx)
		}
		return handler(tx, run)
	}
}

func noRun(tx *ringcore.Tx) error {
	return ringcore.Errorf(ringcore.CodeNotFound, "there is no such run under the key %q: it was never started, or is no longer kept", tx.Key())
}

// unreadBy returns the fields of stored arguments that A lacks.
func unreadBy[A any](args json.RawMessage) []string {
	_, unread, _ := typed.Decode[A](nil, args) // an error holds the run at its next call
	return unread
}

// sameJSON reports whether a and b are the same A, though releases with other fields may have written them.
func sameJSON[A any](a, b json.RawMessage) bool {
	if bytes.Equal(a, b) {
		return true
	}
	var x, y A
	return typed.JSON{}.Unmarshal(a, &x) == nil && typed.JSON{}.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
