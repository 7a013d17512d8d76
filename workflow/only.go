package workflow

import (
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file is the caller's side of the calls that name a run. named.go has their handlers.
//
// Each such call has a method of its own. If the execution were one more argument of the plain method, a node of an older
// release would ignore it, and act on whichever run it finds.

// Only returns a copy of the workflow whose methods apply to one run: the one with that execution, which [Workflow.Begin],
// [Run.Execution] and Status.Execution give you. They never act on another run of the key, however late a call, a message or a
// timer arrives.
//
//	err := checkout.Only(begun.Execution).Cancel(ctx, node, key)
//
// If the key has no such run, they fail with ringcore.ErrNotFound. If another run has replaced it, and it is still kept (see
// [Workflow.Past]), Result, Status and Free work, and the others fail with ringcore.ErrConflict. A CancelCommand that
// was sent with Send or At does nothing in both cases. An empty execution gives ringcore.ErrBadRequest.
//
// A start cannot name a run, so it refuses such a copy. Until all nodes have the capability workflow-executions, a call fails
// with ringcore.ErrNotSupported, and a message waits.
func (f Workflow[A, R]) Only(execution string) Workflow[A, R] {
	f.only = namingOf(execution)
	return f
}

// Only returns a copy of the signal that is sent to one run, as [Workflow.Only] describes. No other run of the key reads
// it. If that run has ended for good or is gone, Send fails, and a handler's message or timer is dropped with a warning.
func (g Signal[T]) Only(execution string) Signal[T] {
	g.only = namingOf(execution)
	return g
}

// naming is the execution of a copy that Only has made, as its calls send it. It is empty in a declaration.
type naming jsoncodec.Envelope

func namingOf(execution string) naming {
	return naming(`"execution":` + string(record.MustEncode(fmt.Sprintf("%.100s", execution))) + ",")
}

// named is the arguments of a call that names a run, as they arrive. Value has those of the plain call.
type named[T any] struct {
	Execution string `json:"execution"`
	Value     T      `json:"value"`
}

// route returns the name and the codec with which to call a method.
func (n naming) route(method string) (string, typed.Codec) {
	if n == "" {
		return method, nil
	}
	return method + runcalls.OnlySuffix, jsoncodec.Envelope(n)
}

func onlyCommand[A, R any](n naming, c typed.Command[A, R]) typed.Command[A, R] {
	c.Name, c.Codec = n.route(c.Name)
	return c
}

func onlyQuery[A, R any](n naming, q typed.Query[A, R]) typed.Query[A, R] {
	q.Name, q.Codec = n.route(q.Name)
	return q
}

var (
	errNamedStart = errors.New("a start cannot name an execution: use the workflow and the signal as they are declared, without Only")
	errNamedPart  = errors.New("a copy that Only has made declares nothing: pass the workflow or signal to workflow.Service without Only")
)

// ofStart returns the codec of a command that may start a run. A copy's refuses all arguments, so no call of it is sent.
func (n naming) ofStart() typed.Codec {
	if n == "" {
		return nil
	}
	return refusingCodec{}
}

type refusingCodec struct{ typed.JSON }

func (refusingCodec) Marshal(any) ([]byte, error) { return nil, errNamedStart }
