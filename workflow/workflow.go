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

// Workflow declares a workflow with arguments A and result R, both stored as JSON. A run of it has a key
// that you choose (a workflow ID), and an ID of its own, its execution (a run ID): see [Workflow.Begin]. All workflows of a
// service share their keys, and a key has at most one run at a time.
type Workflow[A, R any] struct {
	Service string
	Name    string // unique among the service's commands, signals and workflows; keep it stable across releases

	// Keep is how long a run and its result stay stored after its end (the retention period); 24 hours if zero. Without
	// Rerun, its key cannot start another run during that time. A run is never deleted earlier, but may stay up to a
	// second longer.
	Keep time.Duration
	// Overdue is how long a run may stay open before "ringcore cluster status" warns of it. The run is not stopped. If
	// zero, there is no warning.
	Overdue time.Duration
	// Public lets end users (the authenticated users of your application) start runs. Each of them can see and cancel
	// only the runs that they have started.
	Public bool
	// KeepExhausted replaces Keep for a run that failed because a step ran out of tries. It is how long you have to
	// retry that run. If zero, it is Keep; if both are zero, 7 days.
	KeepExhausted time.Duration
	// Rerun lets a key be used for one run after another. If the key's run has ended, a start deletes it and begins a
	// new run, atomically. The new run takes all steps again, and its tasks (activities) get new idempotency keys in
	// run.ID. This applies to every kind of start: [Workflow.Start], [Child], HTTP, and a [Workflow.Command] that a
	// handler sends or sets as a timer.
	//
	// A start never replaces a run that is still open. As without Rerun, it does nothing if that run has the same
	// arguments. If the open run has been cancelled, the start fails with ringcore.ErrConflict, so wait for
	// [Workflow.Result] first. A Child step does that waiting by itself.
	//
	// Some ended runs are not replaced either, and the start fails with ringcore.ErrConflict: a run that failed because
	// a step ran out of tries and was not killed since, a child that a retry of its parent may still need, and a run of
	// another workflow or another end user. [Workflow.Free] deletes such a run. A replaced run may leave its outcome: see
	// [Workflow.Past].
	//
	// Ringcore itself sometimes repeats a start: after a backup is restored, when a parent is retried, or for a
	// schedule. It recognizes those repeats, and begins no second run for them. It cannot recognize a repeat by your
	// own code. If you call Start again after a timeout, the first run may have ended already, and the work is then
	// done twice. So wherever a caller may repeat a start, give it an idempotency key:
	//
	//	_, err := sync.Command().Once(requestID).Do(ctx, node, key, args)
	//
	// Until all nodes run a version of Ringcore that supports Rerun (the capability workflow-rerun), a start that would
	// replace a run fails with ringcore.ErrNotSupported.
	Rerun bool

	// Resident lets the function of a long run stay in memory while it waits, instead of being replayed from the top
	// for each event (sticky execution). A late step then costs no more than an early one.
	//
	// Calls that the function has deferred then run only when it leaves memory, perhaps minutes after it began to wait.
	// So do not hold a lock across a wait. The function must still be deterministic, because the run is still replayed
	// at times: after a failover, after it has been idle, or when the node has too many functions in memory. The option
	// is not stored with a run, so any deploy may set or remove it.
	Resident bool

	// Timeout is how long a run may stay open before it is cancelled (the execution timeout). If zero, there is no limit.
	//
	// The run's deadline is stored when it starts, so neither a [Workflow.Restart] nor a deploy moves it. It does not
	// apply to the key's next run. At the deadline the run is cancelled once, as by [Workflow.Cancel], but the interrupted
	// wait returns [ErrTimeout], and "ringcore cluster status" warns. Set StopOnCancel too: without it, a function that
	// ignores the error goes on, and has no further deadline. A run that is compensating already is not interrupted, and a
	// held (suspended) run sees its timeout when it resumes.
	//
	// [Workflow.Retry] refuses a run that has ended by its timeout, like any cancelled run. If a retry resumes an ended
	// run or starts it afresh, that run gets a new deadline, a whole Timeout later.
	//
	// Until all nodes run a version of Ringcore that supports Timeout (the capability workflow-timeout), a start fails
	// with ringcore.ErrNotSupported.
	Timeout time.Duration

	// StopOnCancel makes a cancel or a timeout last. Set it on every new workflow.
	//
	// The cancel interrupts the function's wait, which returns ErrCanceled or ErrTimeout. The function may then still take
	// [Local] and [Update] steps, and call [Run.Undo]. At any other step or wait, Ringcore leaves the function. The run
	// compensates, and ends as canceled whatever the function returns. So clean up in an Undo function. To ask a run to
	// finish early in its own way, send it a signal.
	//
	// Without StopOnCancel, a cancel interrupts only one wait, and a function that ignores the error goes on. That rule
	// also applies until all nodes have the capability workflow-executions. A run keeps the value that StopOnCancel had at
	// its start, until a [Workflow.Restart], so a deploy may set it while runs are open.
	StopOnCancel bool

	only naming // set by Only
}

// Errors with which a run can end.
var (
	// ErrCanceled is returned by the wait that [Workflow.Cancel] interrupts. It is also the outcome of a step that was
	// cancelled.
	ErrCanceled = typed.ErrCanceled
	// ErrTimeout is returned by the wait that the run's Timeout interrupts, and is the outcome of a run that ends by it.
	// It also matches ErrCanceled.
	ErrTimeout = replay.ErrTimeout
	// ErrKilled is the outcome of a run that [Workflow.Kill] has stopped, without running any more of its code. A parent
	// also gets it if its child's key is purged.
	ErrKilled = typed.NewError("killed", 409)
	// ErrTooLong is the outcome of a run that has exceeded a limit such as MaxSteps. Its compensations ([Run.Undo]) run
	// first. Use [Workflow.Restart] to stay within the limits.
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
	return typed.Command[A, none]{Service: f.Service, Name: f.Name, Public: f.Public, Codec: f.only.ofStart()}
}

func (f Workflow[A, R]) result() typed.Query[none, record.Outcome[R]] {
	return onlyQuery(f.only, typed.Query[none, record.Outcome[R]]{Service: f.Service, Name: f.Name + ".result", Public: f.Public})
}

// Status returns the query for the state and the steps of a run. Call the query's Do method to read them once, or its
// Follow method to be told when they change. End users are not shown the steps.
func (f Workflow[A, R]) Status() typed.Query[struct{}, Status] {
	return onlyQuery(f.only, typed.Query[none, Status]{Service: f.Service, Name: f.Name + ".status", Public: f.Public})
}

// CancelCommand returns the typed command behind [Workflow.Cancel]. A handler can cancel a run with that command's Send
// or Ask method, or set it as a timer with At. A workflow can pass it to [Call].
//
// Such a cancel is delivered later, when the key may have another run. It applies only to a run whose start was
// requested before the cancel was sent, or before its timer was due. So a handler that starts a run and cancels it must
// send the start first.
//
// If a cancel from Send or At finds no run, it does not fail. The key remembers it for seven days, and if a start that
// was sent before it arrives in that time, the new run is cancelled at once. An Ask or a Call that finds no run gets
// ringcore.ErrNotFound instead, and has no effect.
//
// A timer outlasts the run that was open when it was set, and cancels whichever run the key has when it is due. To give
// each run a deadline of its own, use Workflow.Timeout.
func (f Workflow[A, R]) CancelCommand() typed.Command[struct{}, struct{}] {
	return onlyCommand(f.only, typed.Command[none, none]{Service: f.Service, Name: f.Name + ".cancel", Public: f.Public})
}

// Start begins a run under key, and returns once the run is stored. If the key already has a run of f with the same
// arguments, Start does nothing, so it is safe to repeat after any error. Start fails with ringcore.ErrConflict if
// the key has a different run, or one that failed because a step ran out of tries; use [Workflow.Retry] for that
// one.
//
// An ended run is deleted after Keep, and a Start that is repeated later than that begins a new run.
// examples/recipes/shop.go shows how to prevent that. With Rerun, Start replaces an ended run at once, so a start is
// safe to repeat only with an idempotency key: see [Workflow.Command].
func (f Workflow[A, R]) Start(ctx context.Context, on typed.Caller, key string, args A) error {
	_, err := f.Command().Do(ctx, on, key, args)
	return err
}

// Result waits until the run under key has ended, and returns what its function has returned. It keeps waiting while
// the cluster is unavailable, until ctx ends. An error of the function is returned as a *typed.Problem. If the key has
// no run, Result fails with ringcore.ErrNotFound. If a start replaces the run (see Rerun) before Result has seen its
// end, Result waits for the new run. Likewise, if an unread signal of [SendOrStart] starts a successor, Result
// waits for that run. To get the result of one particular run, use [Workflow.Only].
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

// Cancel asks a run to stop. It interrupts the call in which the workflow function is waiting, such as [Future.Wait],
// which returns ErrCanceled. With StopOnCancel, the run then compensates and ends as canceled. Without it, later waits
// are not affected: if the function continues, it takes a second Cancel to interrupt another one.
//
// If the run is already compensating or has ended, Cancel does not change its outcome. But [Workflow.Retry] will refuse
// to resume a failed run after that.
//
// Cancel fails with ringcore.ErrConflict if an earlier cancel has not interrupted a wait yet, or if the run has
// completed despite an earlier cancel.
func (f Workflow[A, R]) Cancel(ctx context.Context, on typed.Caller, key string) error {
	_, err := f.CancelCommand().Do(ctx, on, key, none{})
	return err
}

// Kill terminates the run at once with ErrKilled, even if it is held (suspended). Its tasks and children are cancelled,
// and no compensation ([Run.Undo]) runs. If the key has no run, Kill removes the signals that were sent to it in
// advance. If the run has already failed, Kill makes [Workflow.Retry] refuse it, as Cancel does. Unlike Cancel, it also
// lets a start replace a run that is out of tries (see Rerun), unless that is a child which its parent may need.
func (f Workflow[A, R]) Kill(ctx context.Context, on typed.Caller, key string) error {
	kill := killCommand(f.Service)
	if f.only == "" {
		_, err := kill.Do(ctx, on, key, none{})
		return err
	}
	ofWorkflow := typed.Command[runFilter, none]{Service: kill.Service, Name: kill.Name}
	_, err := onlyCommand(f.only, ofWorkflow).Do(ctx, on, key, runFilter{Workflow: f.Name})
	return err
}

// Restart is continue-as-new: return its results from the workflow function. The run then begins again with the given
// arguments and an empty journal (event history). It keeps its unread signals, and discards the compensations that it
// has registered. A workflow that never ends must restart before its journal is full: see [Run.ShouldRestart].
//
//	return renew.Restart(next)
//
// The run's stored arguments may have JSON fields that the type A lacks, as after a rollback of your program. Restart
// copies those fields into the new arguments, so that they are not lost, unless A declares them obsolete with
// [typed.Retiring].
func (f Workflow[A, R]) Restart(args A) (R, error) {
	var zero R
	return zero, &replay.Restart{Workflow: f.Name, Encode: func(r *replay.Replay, former []byte) json.RawMessage { return replay.Storable(r, args, former) }}
}

// By sets the workflow's function, which must be deterministic: see the package documentation.
func (f Workflow[A, R]) By(fn func(w *Run, args A) (R, error)) Part {
	if f.only != "" {
		return typed.Invalid(errNamedPart)
	}
	d := &definition{name: f.Name, keep: cmp.Or(f.Keep, defaultKeep), overdue: f.Overdue, sameArgs: sameJSON[A], unread: unreadBy[A]}
	d.resident = f.Resident
	d.args = jsoncodec.ShapeOf[A]()
	d.keepExhausted = f.keepExhausted()
	d.rerun = f.Rerun
	d.timeout = f.Timeout
	d.stopOnCancel = f.StopOnCancel
	d.sendOrStart = f.sendOrStartMethod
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
	d.executionMethods = f.executionMethods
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

func hasIsZero[R any]() bool {
	type zeroer interface{ IsZero() bool }
	_, asksValue := any(*new(R)).(zeroer)
	_, asksPointer := any(new(R)).(zeroer)
	return asksValue || asksPointer
}

func (f Workflow[A, R]) resultMethod() typed.Method {
	if hasIsZero[R]() {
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
