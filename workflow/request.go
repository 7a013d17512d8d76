package workflow

import (
	"cmp"
	"context"
	"errors"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// Request declares a call to an open run, which waits for the reply of the run's function, like Temporal's Update. A is the type
// of its arguments, and R that of its result. Pass it, or the result of its Check, to [Service].
//
// A request is stored like a [Signal]. The function receives it with Next, and answers with [Received.Reply]:
//
//	r, err := add.Next(w).Wait()
//	if err != nil {
//		return err
//	}
//	total += r.Args
//	r.Reply(w, total, nil)
type Request[A, R any] struct {
	Service string
	Name    string // unique among the service's commands, signals, requests and workflows; keep it stable across releases
	// Public lets end users (the authenticated users of your application) make the request of runs that they have started
	// themselves.
	Public bool

	once    string // set by Once
	hasOnce bool
	only    naming // set by Only
}

// ErrNoReply is the outcome of a request whose run has ended without replying, or has restarted after reading it. The function
// may have acted on the request before that.
var ErrNoReply = record.ErrNoReply

// Received is a request that the function has read. It is plain data, so the function may keep it, and reply later.
type Received[A, R any] struct {
	Ticket string `json:"ticket"` // identifies the request
	Args   A      `json:"args"`
}

// ticketed is the reply of a request's command, and the arguments of the query for its outcome.
type ticketed struct {
	Ticket string `json:"ticket"`
}

// Once returns a copy of the request with an idempotency key. A repeat of Do with that key makes no second request, and waits for
// the reply to the first. Ringcore remembers the key for 24 hours.
func (q Request[A, R]) Once(idempotencyKey string) Request[A, R] {
	q.once, q.hasOnce = idempotencyKey, true
	return q
}

// Only returns a copy of the request that goes to one run, as [Workflow.Only] describes.
func (q Request[A, R]) Only(execution string) Request[A, R] {
	q.only = namingOf(execution)
	return q
}

func (q Request[A, R]) command() typed.Command[A, ticketed] {
	c := onlyCommand(q.only, typed.Command[A, ticketed]{Service: q.Service, Name: q.Name, Public: q.Public})
	if q.hasOnce {
		return c.Once(q.once)
	}
	return c
}

func (q Request[A, R]) outcome() typed.Query[ticketed, wholeOutcome[R]] {
	return typed.Query[ticketed, wholeOutcome[R]]{Service: q.Service, Name: q.Name + runcalls.ReplySuffix, Public: q.Public}
}

// Do stores the request for the open run under key, and waits for the function's reply. It keeps waiting while the run is held or
// the cluster is unavailable, until ctx ends. If something else ends the wait, such as the stop of the caller's node, Do returns
// ringcore.ErrMaybe. In both cases the request stays, so use [Request.Once] if you may repeat the call.
//
// An error of the reply is returned as a *typed.Problem. If the run ends without replying, however it ends, Do returns
// [ErrNoReply]. No other run of the key gets the request.
//
// Do stores nothing if it fails with the error of [Request.Check], with ringcore.ErrConflict because the run has ended, or with
// ringcore.ErrRefused because the run has 100 unanswered requests. It fails with ringcore.ErrNotFound if the key has no run, or
// if a purge or a restore removes the request. Until all nodes have the capability workflow-executions, it fails with
// ringcore.ErrNotSupported.
func (q Request[A, R]) Do(ctx context.Context, on typed.Caller, key string, args A) (result R, _ error) {
	ticket, err := q.command().Do(ctx, on, key, args)
	if err != nil {
		return result, err
	}
	var last error
	for o, err := range q.outcome().FollowFrom(ctx, on, key, ticket, wholeOutcome[R]{}) {
		if err == nil && o.Ended {
			return typed.Answer[R]{Value: *cmp.Or(o.Value, &result), Problem: o.Problem}.Result()
		}
		last = err
		if err != nil && !transient(err) {
			break
		}
	}
	return result, cmp.Or(ctx.Err(), unanswered(last))
}

// unanswered returns the error for a stored request whose wait has ended with cause. Most codes would tell the caller that the
// call has had no effect, so the cause appears only as text.
func unanswered(cause error) error {
	if errors.Is(cause, ringcore.ErrNotFound) || errors.Is(cause, ringcore.ErrService) { // it was removed, or its reply cannot be read
		return cause
	}
	return wire.Errorf(wire.Maybe, "the request is stored, but the wait for its reply has ended (%v): repeat the call only with the same idempotency key",
		cmp.Or(cause, ringcore.ErrUnavailable))
}

// Next is a step that receives one request. Like [Signal.Next], it takes the oldest unread one only when you wait for the step,
// or when [Run.First] returns it. A branch may call it, and so serve requests beside the run's work.
func (q Request[A, R]) Next(w *Run) *Future[Received[A, R]] {
	s := w.replay.Take(record.Target{Kind: record.SignalStep, Name: q.Name}, nil, func(*record.Step) error {
		if q.Service != w.service.name || w.service.requests[q.Name] == nil {
			return w.service.unregistered("request")
		}
		return nil
	})
	return newFuture[Received[A, R]](w, s, nil)
}

// Reply is a local step that answers the request: with err if that is not nil, and else with result, which may have 256 KiB as
// JSON. The caller gets it once the step is stored. Only the first reply to a request counts. It can be read for 24 hours.
func (r Received[A, R]) Reply(w *Run, result R, err error) {
	w.replay.Take(record.Target{Kind: record.LocalStep, Name: record.ReplyName}, nil, func(s *record.Step) error {
		ending := record.EndingOf(nil, err)
		if err == nil {
			ending.Value = replay.Storable(w.replay, result, nil)
			w.replay.Spend(ending.Value, s)
		}
		w.replay.Store.Reply(r.Ticket, ending)
		w.replay.Store.Settle(s, nil, nil)
		return nil
	})
}
