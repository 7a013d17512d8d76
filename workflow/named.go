package workflow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has the handlers of the calls that name a run. They compare its execution, and no times.

// executionMethods returns the methods that give or take an execution. A service may have had a method of its own under one of
// these names before they existed, so those that are taken are left out.
func (s *service) executionMethods(others typed.Methods) typed.Methods {
	methods := s.namedOperatorMethods().Builtin()
	for _, name := range slices.Sorted(maps.Keys(s.workflows)) {
		methods = append(methods, s.workflows[name].executionMethods(s)...)
	}
	for _, name := range slices.Sorted(maps.Keys(s.signals)) {
		methods = append(methods, s.signals[name].named)
	}
	for _, name := range slices.Sorted(maps.Keys(s.requests)) {
		methods = append(methods, s.requests[name].named)
	}
	taken := make(map[string]bool)
	for _, e := range others.Endpoints() {
		taken[fmt.Sprint(e.Kind, " ", e.Name)] = true
	}
	return slices.DeleteFunc(methods, func(m typed.Method) bool {
		e := typed.Methods{m}.Endpoints()[0]
		return taken[fmt.Sprint(e.Kind, " ", e.Name)]
	})
}

// namedOperatorMethods are for a run of any workflow.
func (s *service) namedOperatorMethods() typed.Methods {
	anyRun := scope{service: s}
	return typed.Methods{
		namedQuery(anyRun, runcalls.StatusQuery, anyRun.onDetails),
		namedQuery(anyRun, "workflow.arguments", ifPresent(anyRun, s.onArguments)),
		namedQuery(anyRun, "workflow.retry-plan", ifPresent(anyRun, s.onRetryPlan)),
		namedCommand(anyRun, "workflow.cancel", anyRun.onCancel),
		namedCommand(anyRun, killCommand(s.name).Name, anyRun.onKill),
		namedCommand(anyRun, freeCommand(s.name).Name, anyRun.onFree),
		namedCommand(anyRun, retryCommand(s.name).Name, ifPresent(anyRun, s.onRetry)),
		namedCommand(anyRun, skipUndoCommand(s.name).Name, ifPresent(anyRun, s.onSkipUndo)),
		namedCommand(anyRun, wakeCommand(s.name).Name, ifPresent(anyRun, s.onWake)),
		typed.Query[none, []Status]{Service: s.name, Name: runcalls.PastQuery}.By(anyRun.onPast),
		namedQuery(anyRun, runcalls.PastQuery, anyRun.onNamedPast),
	}
}

func (f Workflow[A, R]) executionMethods(s *service) typed.Methods {
	own := scope{service: s, workflow: f.Name, public: f.Public}
	result := namedQuery(own, f.result().Name, withSummary(own, f.onResult))
	if hasIsZero[R]() {
		result = namedQuery(own, f.result().Name, withSummary(own, f.onWholeResult))
	}
	return typed.Methods{
		f.beginMethod(s),
		result,
		namedQuery(own, f.Status().Name, own.onStatus),
		namedCommand(own, f.CancelCommand().Name, own.onCancel),
		f.Past().By(own.onPast),
		namedQuery(own, f.Past().Name, own.onNamedPast),
	}
}

// scope is the runs that a method serves, and who may call it.
type scope struct {
	service          *service
	workflow         string // empty for any
	public, internal bool
}

// namedHandler takes the execution, and the arguments of the plain method.
type namedHandler[A, R any] func(tx *ringcore.Tx, execution string, args A) (R, error)

func namedCommand[A, R any](sc scope, plain string, handler namedHandler[A, R]) typed.Method {
	c := typed.Command[named[A], R]{Service: sc.service.name, Name: plain + runcalls.OnlySuffix, Public: sc.public, Internal: sc.internal}
	return c.By(handler.call).Narrowing(plain)
}

func namedQuery[A, R any](sc scope, plain string, handler namedHandler[A, R]) typed.Method {
	return typed.Query[named[A], R]{Service: sc.service.name, Name: plain + runcalls.OnlySuffix, Public: sc.public}.By(handler.call)
}

func (handler namedHandler[A, R]) call(tx *ringcore.Tx, n named[A]) (reply R, _ error) {
	switch {
	case tx.Capability(record.ExecutionsCapability) == 0: // else the outcome would depend on who leads
		return reply, needsCapability("a call that names an execution", record.ExecutionsCapability)
	case n.Execution == "":
		return reply, typed.Permanent(ringcore.Errorf(ringcore.CodeBadRequest,
			"the execution is empty: pass the one that Begin or the run's status has given"))
	}
	return handler(tx, n.Execution, n.Value)
}

// isPresent reports whether t, the key's present run or nil, is the one with that execution, and the caller may see it.
func (sc scope) isPresent(tx *ringcore.Tx, t *turn, execution string) bool {
	return sc.service.runFor(tx, t, address{kind: namedEvent, workflow: sc.workflow, execution: execution}) == presentRun
}

// errGone is the answer to a call for a run that is not the key's present one.
func (sc scope) errGone(tx *ringcore.Tx, execution string) error {
	err := ringcore.Errorf(ringcore.CodeNotFound,
		"the key %q has no run with the execution %.40q: it was never started, or is no longer kept", tx.Key(), execution)
	if isPast(tx, sc.workflow, execution) {
		err = ringcore.Errorf(ringcore.CodeConflict, "the run %q with the execution %s has ended, and another has replaced it: "+
			"you can only read its status and result, or free it", tx.Key(), execution)
	}
	return cmp.Or(tx.Err(), typed.Permanent(err))
}

// ifPresent lets a plain handler run only on the named run. That handler must not catch up, which may start a successor.
func ifPresent[A, R any](sc scope, plain func(*ringcore.Tx, A) (R, error)) namedHandler[A, R] {
	return func(tx *ringcore.Tx, execution string, args A) (reply R, _ error) {
		if !sc.isPresent(tx, sc.service.openUntraced(tx), execution) {
			return reply, sc.errGone(tx, execution)
		}
		return plain(tx, args)
	}
}

// withSummary gives a handler the outcome of the named run, present or past. Only the header tells the execution, so those who
// follow the query are woken at each turn.
func withSummary[R any](sc scope, handler func(*ringcore.Tx, record.Summary) (R, error)) namedHandler[none, R] {
	return func(tx *ringcore.Tx, execution string, _ none) (reply R, _ error) {
		load := sc.past(tx, execution).Summary
		if sc.isPresent(tx, sc.service.openUntraced(tx), execution) {
			load = record.LoadSummary
		}
		run, found := load(tx)
		if !found {
			return reply, sc.errGone(tx, execution)
		}
		return handler(tx, run)
	}
}

func (sc scope) onStatus(tx *ringcore.Tx, execution string, _ none) (Status, error) {
	if sc.isPresent(tx, sc.service.openUntraced(tx), execution) {
		return sc.service.onStatus(tx, record.Summary{})
	}
	d, err := sc.detailsOfPast(tx, execution)
	return d.Status, err
}

func (sc scope) onDetails(tx *ringcore.Tx, execution string, _ none) (details, error) {
	if sc.isPresent(tx, sc.service.openUntraced(tx), execution) {
		return sc.service.onDetails(tx, none{})
	}
	return sc.detailsOfPast(tx, execution)
}

// hasListener reports whether anybody learns the outcome of the command. Nobody does for a message of Send, or a timer.
func hasListener(tx *ringcore.Tx) bool { return tx.Memo().Due == 0 || tx.Memo().Asked }

func (sc scope) onCancel(tx *ringcore.Tx, execution string, _ none) (none, error) {
	tx.UseReserve()
	t := sc.service.openCaughtUp(tx) // which may replace the run by a successor
	isPresent := sc.isPresent(tx, t, execution)
	nothingToStop := !isPresent || t.Header.State == record.Completed
	switch {
	case tx.Err() != nil, nothingToStop && !hasListener(tx):
		return none{}, tx.Err()
	case !isPresent:
		return none{}, sc.errGone(tx, execution)
	}
	return none{}, t.cancel()
}

func (sc scope) onKill(tx *ringcore.Tx, execution string, of runFilter) (none, error) {
	tx.UseReserve()
	sc.workflow = of.Workflow
	t := sc.service.open(tx)
	if !sc.isPresent(tx, t, execution) {
		return none{}, sc.errGone(tx, execution)
	}
	return none{}, t.kill()
}

// onFree deletes one run, and leaves the key's others.
func (sc scope) onFree(tx *ringcore.Tx, execution string, of runFilter) (none, error) {
	tx.UseReserve()
	sc.workflow = of.Workflow
	wasPast := sc.past(tx, execution).Delete(tx)
	switch t := sc.service.open(tx); {
	case sc.isPresent(tx, t, execution):
		return none{}, t.freeEnded()
	case wasPast:
		return none{}, tx.Err()
	}
	return none{}, sc.errGone(tx, execution)
}

// signal is the turn of a signal that names its run.
func (sc scope) signal(tx *ringcore.Tx, execution string, g record.Signal) error {
	t := sc.service.openCaughtUp(tx) // which may replace the run by a successor
	isPresent := sc.isPresent(tx, t, execution)
	isOver := !isPresent || t.Header.State.Ended() && !t.Header.MayResume()
	switch {
	case isOver && !hasListener(tx):
		text := fmt.Sprintf("a signal %q was dropped, since the run that it names has ended or is gone", g.Name)
		tx.Warn(ringcore.Warning{Kind: record.StraySignal, Subject: g.Name + " named", Text: text})
		return tx.Err()
	case !isPresent:
		return sc.errGone(tx, execution)
	}
	g.Own = true
	g.Named = true
	return t.takeSignal(g)
}
