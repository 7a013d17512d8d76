package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// This file implements txstate.Traces. The spans of a run:
//
//	run                        the command that starts it
//	├ task, timer, message     its steps, and the commands that take their results
//	├ event                    a command from outside, such as a signal; it links to that command's own span
//	└ run completed            or failed, canceled, killed, held

// runTrace is the trace of a handler that belongs to a run.
type runTrace struct {
	parent *wire.Trace // of the calls that the handler makes; nil if they are not traced
	span   wire.Span   // ends with the handler; may be nil
	depth  uint8       // see txstate.RunTrace
}

func (t workflowHost) Traceparent() string {
	if !t.trace.Sampled() {
		return ""
	}
	return t.trace.String()
}

func (t workflowHost) StartRunTrace(start txstate.RunStart) txstate.RunTrace {
	cause := t.currentTrace()
	t.leaveRunTrace(nil) // that of a run which this one replaces
	if t.trace == nil && !start.OwnTrace {
		return txstate.RunTrace{}
	}
	parent := t.trace
	var depth uint8
	if t.deferred != nil {
		depth = t.deferred.Trace.DepthIn(parent)
	}
	var links []wire.Trace
	if start.OwnTrace || depth >= calltrace.MaxRunDepth {
		parent = nil
		depth = 0
		links = appendLink(links, cause)
	}
	for _, signal := range start.Signals {
		links = appendLink(links, wire.ParseTrace(signal))
	}
	work := t.startRunSpan(parent, "run", start.Workflow, links)
	t.run = &runTrace{parent: work.Trace, span: work.Span, depth: depth}
	if work.Trace == nil {
		return txstate.RunTrace{}
	}
	return txstate.RunTrace{Span: work.Trace.String(), State: t.storable(work.Trace).State, Depth: depth}
}

func (t workflowHost) JoinRunTrace(stored txstate.RunTrace) {
	parent := wire.ParseTrace(stored.Span).WithState(stored.State)
	if parent == nil || t.run != nil {
		return
	}
	t.run = &runTrace{parent: parent, depth: stored.Depth}
	hasSpanThere := t.deferred != nil && t.trace != nil && t.trace.ID == parent.ID
	isMutedTimer := t.deferred != nil && t.deferred.Kind == calls.Timer && t.trace == nil
	if !hasSpanThere && !isMutedTimer {
		t.run.span = t.startRunSpan(parent, "event", t.v.methodOf(t.handler.body), appendLink(nil, t.trace)).Span
	}
}

func (t workflowHost) TraceRunStop(stop txstate.RunStop) {
	if t.run == nil || t.run.parent == nil {
		return
	}
	outcome := tracing.Outcome{Type: stop.Code, Message: stop.Error, Failed: stop.Failed}
	if stop.Code != "" {
		outcome.Code = wire.ServiceError
	}
	if span := t.startRunSpan(t.run.parent, "run "+stop.State, stop.Workflow, nil).Span; span != nil {
		tracing.Finish(span, outcome)
	}
}

func (t workflowHost) MuteRunTrace() {
	if t.run != nil {
		t.run.parent = nil
	}
}

// leaveRunTrace follows each handler, with its error.
func (t *commandTx) leaveRunTrace(err error) {
	if t.run != nil {
		endSpan(t.run.span, err)
		t.run = nil
	}
}

func (t workflowHost) startRunSpan(parent *wire.Trace, operation, method string, links []wire.Trace) tracing.Work {
	info := t.v.spanInfo(operation, method)
	info.Run = string(t.owner().Key)
	info.Links = links
	return tracing.Begin(t.v.env.Config.Tracer, parent, info)
}

func appendLink(links []wire.Trace, to *wire.Trace) []wire.Trace {
	if !to.Sampled() {
		return links
	}
	return append(links, *to)
}
