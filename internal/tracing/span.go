// Package tracing is the one way by which a node starts and ends spans, and finds them in contexts. It decides their
// names, attributes and status, so that all exporters show the same.
//
// wire.Tracer is released and cannot grow. Our own tracers also implement the optional interfaces [Tracer], [Span] and
// [Carrier]. The package does no I/O.
package tracing

import (
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Scope names Ringcore as the source of spans.
const Scope = "github.com/ringcore/ringcore"

// PartitionKey is the key of the only attribute that is a number.
const PartitionKey = "ringcore.partition"

// Info describes a span that begins.
type Info struct {
	wire.SpanInfo
	Operation string // such as "command" or "task"
	Method    string // or the workflow; empty for a vnode on bytes
	Deferred  bool   // no caller waits for it
	Consumer  bool   // it is a try of a timer, a message or a task
	Run       string // the key of a workflow's run
	Links     []wire.Trace
}

// Tracer is a wire.Tracer that takes all of an Info.
type Tracer interface {
	// Begin is like Start.
	Begin(parent *wire.Trace, info Info) wire.Span
}

// Span is a wire.Span that takes all of an Outcome.
type Span interface {
	// Finish is called instead of End.
	Finish(Outcome)
}

// Work is something that was offered to a tracer.
//
// Its trace context is passed on and stored even if nothing is recorded. "No trace" and "not sampled" are different facts: a
// sampler may begin a trace in the first case, and needs the trace's ID to repeat its decision in the second.
type Work struct {
	Span  wire.Span   // nil unless it is recorded
	Trace *wire.Trace // the parent of what the work causes; nil if it belongs to no trace
}

// Begin offers a span to t. Both t and parent may be nil. Only a Carrier is asked about a parent that is not sampled.
func Begin(t wire.Tracer, parent *wire.Trace, info Info) Work {
	if Suppressed(parent) {
		return Work{}
	}
	if carrier, ok := t.(Carrier); ok {
		return carrier.Offer(parent, info)
	}
	if parent == nil || parent.Sampled() {
		if span := start(t, parent, info); span != nil {
			return Work{Span: span, Trace: span.Trace()}
		}
	}
	return Work{Trace: parent}
}

func start(t wire.Tracer, parent *wire.Trace, info Info) wire.Span {
	switch t := t.(type) {
	case nil:
		return nil
	case Tracer:
		return t.Begin(parent, info)
	}
	return t.Start(parent, info.shortName(), info.SpanInfo)
}

// End ends s with the reply to a request.
func End(s wire.Span, code wire.Code, body []byte) { Finish(s, OutcomeOf(code, body)) }

// Finish ends s.
func Finish(s wire.Span, o Outcome) {
	if detailed, ok := s.(Span); ok {
		o.Message = shorten(o.Message)
		detailed.Finish(o)
		return
	}
	s.End(o.Code)
}

// Name returns the span's name, such as "command orders/place".
func (i *Info) Name() string {
	if i.Method == "" {
		return i.Operation
	}
	return i.Operation + " " + i.Service + "/" + i.Method
}

// shortName is the name for a program's own Tracer, which may rely on those of earlier releases.
func (i *Info) shortName() string {
	if i.Deferred && i.Method != "" {
		return i.Operation + " " + i.Method
	}
	return i.Operation
}

// Attributes yields the span's attributes, except the partition.
func (i *Info) Attributes(yield func(key, value string) bool) {
	yieldSet(yield,
		attribute{"ringcore.service", i.Service},
		attribute{"ringcore.method", i.Method},
		attribute{"ringcore.run", shorten(i.Run)},
		attribute{"ringcore.peer", i.Peer},
	)
}

type attribute struct{ key, value string }

func yieldSet(yield func(key, value string) bool, all ...attribute) {
	for _, a := range all {
		if a.value == "" {
			continue
		}
		if !yield(a.key, a.value) {
			return
		}
	}
}

// maxText limits the bytes of an error or a key in a span.
const maxText = 1024

// shorten also removes what is not UTF-8, for which a collector would refuse a whole batch.
func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxText)], "") }
