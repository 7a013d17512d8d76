package workflow

import (
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Part is what a service of workflows is made of: the result of [Workflow.By] or [Workflow.On], a [Signal], a [Change],
// a typed.Method or typed.Methods.
type Part any

// definition is a workflow with its function.
type definition struct {
	name     string
	keep     time.Duration
	overdue  time.Duration
	call     func(w *Run, args json.RawMessage) (json.RawMessage, error)
	sameArgs func(a, b json.RawMessage) bool
	unread   func(args json.RawMessage) []string
	methods  func(*service) typed.Methods

	keepExhausted time.Duration
	checkResult   func(*ringcore.Tx) error // fails if that of the key's run cannot be read
}

// service is the code of one service. That does not change after Service has returned.
type service struct {
	name      string
	workflows map[string]*definition
	signals   map[string]inspector
	changes   map[string]bool
	schedules map[string]*schedule
	methods   typed.Methods

	lateGoroutine atomic.Pointer[string] // a workflow to warn of; see warnOfLateGoroutine
}

// Service is typed.Service for a service with workflows. It panics on a value that is no [Part].
func Service(name string, parts ...Part) ringcore.Service {
	s := &service{name: name, workflows: make(map[string]*definition), signals: make(map[string]inspector), changes: make(map[string]bool)}
	methods := s.commonMethods()
	for i, part := range parts {
		switch p := part.(type) {
		case typed.Method:
			methods = append(methods, p)
		case typed.Methods:
			methods = append(methods, p...)
		case interface{ register(*service) typed.Methods }:
			methods = append(methods, p.register(s)...)
		default:
			panic(fmt.Sprintf("workflow.Service(%q): part %d is a %T: pass a signal, a change, or the result of a declaration's By", name, i+1, part))
		}
	}
	methods = append(methods, s.scheduleMethods()...)
	s.methods = methods
	return typed.Service(name, methods...)
}

// unregistered is the error of a step that needs a part which the service lacks.
func (s *service) unregistered(part string) error {
	return fmt.Errorf("it would wait in vain: pass the %s to workflow.Service(%q, …)", part, s.name)
}

func (d *definition) register(s *service) typed.Methods {
	s.workflows[d.name] = d
	return d.methods(s)
}

// commonMethods are those of every service of workflows. Their names are stored in pending calls.
func (s *service) commonMethods() typed.Methods {
	return typed.Methods{
		answerCommand[json.RawMessage](s.name).By(s.onAnswer),
		childCommand(s.name).By(s.onChild),
		cancelChildCommand(s.name).By(s.onCancelChild),
		resumeCommand(s.name).By(s.onResume),
		overdueCommand(s.name).By(s.onOverdue),
		forgetCommand(s.name).By(s.onForget),
		triedCommand(s.name).By(s.onTried),
		pumpCommand(s.name).By(s.onPump),

		// For operators, who do not know which workflow a key runs.
		typed.Query[none, details]{Service: s.name, Name: "workflow.status"}.By(s.onDetails),
		typed.Command[none, none]{Service: s.name, Name: "workflow.cancel"}.By(s.onCancel),
		killCommand(s.name).By(s.onKill),
		retryCommand(s.name).By(s.onRetry),
		typed.Query[retryOptions, retryReply]{Service: s.name, Name: "workflow.retry-plan"}.By(s.onRetryPlan),
		skipUndoCommand(s.name).By(s.onSkipUndo),
		freeCommand(s.name).By(s.onFree),
		typed.CoverEntry(List(s.name), listedHeaders, headerKey, onList),
		formatsQuery(s.name),
		plainOrigins.Check(s.check),
		unreadSignals.Check(s.checkSignals),
		typed.Capability(journalCapability),
		typed.Capability(packedCapability),
	}
}

func internal[A any](service, name string) typed.Command[A, none] {
	return typed.Command[A, none]{Service: service, Name: name, Internal: true}
}

// answerCommand brings the outcome of any step to its run.
func answerCommand[R any](service string) typed.Command[typed.Answer[R], none] {
	return internal[typed.Answer[R]](service, "workflow.answer")
}

func childCommand(service string) typed.Command[childStart, none] {
	return internal[childStart](service, "workflow.child")
}

func cancelChildCommand(service string) typed.Command[parent, none] {
	return internal[parent](service, "workflow.cancel-child")
}

// These three are timers, each under the name of its command.

func resumeCommand(service string) typed.Command[none, none] {
	return internal[none](service, "workflow.resume")
}

func overdueCommand(service string) typed.Command[none, none] {
	return internal[none](service, "workflow.overdue")
}

func forgetCommand(service string) typed.Command[none, none] {
	return internal[none](service, "workflow.forget") // the ending of the name exempts it from the backlog
}

func setTimer(tx *ringcore.Tx, c typed.Command[none, none], after time.Duration) {
	tx.Fail(c.At(tx, c.Name, tx.Now().Add(after), none{}))
}

func killCommand(service string) typed.Command[none, none] {
	return typed.Command[none, none]{Service: service, Name: "workflow.kill"}
}
