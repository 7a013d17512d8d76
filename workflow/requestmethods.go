package workflow

import (
	"cmp"
	"fmt"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/decode"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has the handlers of a Request.

// declaredRequest is what a service knows of one of its requests.
type declaredRequest struct {
	inspect decode.Inspector
	named   typed.Method // its command for callers that name a run
}

// checkedRequest is a request as a part of a service.
type checkedRequest[A, R any] struct {
	Request[A, R]
	check func(*ringcore.Tx, A) error // may be nil
}

// Check returns the request as a [Part], with a function that may refuse it. Pass that to [Service] in place of the request.
//
// fn runs in the request's command, once the key is known to have an open run. It sees the arguments and the key's state, which
// [Update] writes, but not the variables of the workflow's function. If it returns an error, the caller gets that, and nothing is
// stored. Other requests may be ahead of this one, so the function must still check whatever depends on their order.
func (q Request[A, R]) Check(fn func(tx *ringcore.Tx, args A) error) Part {
	return checkedRequest[A, R]{q, fn}
}

func (q Request[A, R]) register(s *service) typed.Methods {
	return checkedRequest[A, R]{Request: q}.register(s)
}

func (q checkedRequest[A, R]) register(s *service) typed.Methods {
	if q.only != "" || q.hasOnce {
		return typed.Methods{typed.Invalid(fmt.Errorf("a copy of the request %q declares nothing: pass it to workflow.Service without Only and Once", q.Name))}
	}
	anyRun := scope{service: s, public: q.Public}
	onNamed := func(tx *ringcore.Tx, execution string, args A) (ticketed, error) {
		t := s.openCaughtUp(tx) // which may replace the run by a successor
		if !anyRun.isPresent(tx, t, execution) {
			return ticketed{}, anyRun.errGone(tx, execution)
		}
		return q.store(t, args)
	}
	onPlain := func(tx *ringcore.Tx, args A) (ticketed, error) {
		if tx.Capability(record.ExecutionsCapability) == 0 { // an older leader would leave the caller without an answer
			return ticketed{}, needsCapability("a request", record.ExecutionsCapability)
		}
		t := s.openCaughtUp(tx)
		if t == nil || !t.isRunOf(t.Header.Workflow, tx.Caller()) {
			return ticketed{}, cmp.Or(tx.Err(), typed.Permanent(noRun(tx)))
		}
		return q.store(t, args)
	}
	s.requests[q.Name] = &declaredRequest{inspect: decode.Inspect[Received[A, R]], named: namedCommand(anyRun, q.Name, onNamed)}
	return typed.Methods{q.command().By(onPlain), q.outcome().By(q.onOutcome)}
}

// store gives the key's present run a request.
func (q checkedRequest[A, R]) store(t *turn, args A) (ticketed, error) {
	tx := t.Tx
	switch {
	case t.Header.State.Ended():
		return ticketed{}, t.conflict("has ended, and answers no more requests")
	case t.Header.Requests >= record.MaxRequests:
		return ticketed{}, ringcore.Errorf(ringcore.CodeRefused, "the run %q has %d unanswered requests: make this one when it has answered some",
			tx.Key(), record.MaxRequests)
	}
	if q.check != nil {
		if err := q.check(tx, args); err != nil {
			return ticketed{}, err
		}
	}
	ticket := record.NewTicket()
	value, err := typed.Encode(tx, nil, Received[A, R]{Ticket: ticket, Args: args}, nil)
	if err != nil {
		return ticketed{}, err
	}
	if err := t.storeSignal(record.Signal{Name: q.Name, Value: value, Own: true, Named: true}); err != nil {
		return ticketed{}, err
	}
	t.Store.OpenRequest(ticket, q.Name)
	tx.UseReserve()
	return ticketed{ticket}, t.advance()
}

func (q Request[A, R]) onOutcome(tx *ringcore.Tx, of ticketed) (wholeOutcome[R], error) {
	ending, found := record.LoadReply(tx, of.Ticket, q.Name)
	if !found {
		return wholeOutcome[R]{}, cmp.Or(tx.Err(), error(ringcore.Errorf(ringcore.CodeNotFound,
			"the key %q has no request %q with the ticket %.40q: its reply is over 24 hours old, or a purge or a restore has removed it",
			tx.Key(), q.Name, of.Ticket)))
	}
	if ending.Value == nil {
		return wholeOutcome[R]{Ended: ending.Ended, Problem: ending.ProblemFor(tx.Caller())}, tx.Err()
	}
	value, unread, err := decode.Value[R](nil, ending.Value)
	decode.WarnOfMisread[R](tx, q.Name, "its reply", unread)
	if err != nil { // as in Workflow.onResult
		return wholeOutcome[R]{}, fmt.Errorf("the run has replied, and this release cannot read that: %[2]w: %[1]w", ringcore.ErrService, err)
	}
	return wholeOutcome[R]{Ended: true, Value: &value}, nil
}
