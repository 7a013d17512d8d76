// Package calltrace is how a timer, a message or a task carries the trace of the command that has made it:
//
//	"\xff" | the header traceparent | depth, as two hexadecimal digits
//
// calls.Notes says where that stands in a call's record and in a delivery. The package does no I/O.
package calltrace

import (
	"fmt"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// Capability says that all members read the traces of deferred calls.
	Capability = "call-traces"
	// StateVersion of Capability says that all members also read the state of a trace.
	StateVersion = 2
	// Size is the length of an encoded Link.
	Size = 1 + 55 + 2
	// MaxRunDepth is where a run that starts or restarts begins another trace. It leaves room below maxDepth for the steps.
	MaxRunDepth = 200

	marker = 0xff
	// maxDepth ends the trace of calls that go on for ever, such as a timer that sets itself again.
	maxDepth = 255
)

// Link ties a deferred call to a trace. The trace need not be sampled. A call without one has nil.
type Link struct {
	Parent wire.Trace
	depth  uint8 // 1 if a caller's command has made the call
}

// OfRun returns the link for the calls of a run, whose span is at that depth of its trace.
func OfRun(span *wire.Trace, depth uint8) *Link {
	return (&Link{Parent: *span, depth: depth}).Next(span)
}

// DepthIn returns the depth of l's call in the trace of span; 0 if it is no part of that trace. Either may be nil.
func (l *Link) DepthIn(span *wire.Trace) uint8 {
	if l == nil || span == nil || l.Parent.ID != span.ID {
		return 0
	}
	return l.depth
}

// First returns the link for the calls that a caller's command makes in span.
func First(span *wire.Trace) *Link { return (*Link)(nil).Next(span) }

// Last reports whether the trace ends with l's call.
func (l *Link) Last() bool { return l.depth == maxDepth }

// Next returns the link for the calls that a handler makes in span. l is that of the handler's own call.
func (l *Link) Next(span *wire.Trace) *Link {
	switch {
	case span == nil:
		return nil
	case l == nil, l.Parent.ID != span.ID:
		return &Link{Parent: *span, depth: 1}
	case l.Last():
		return nil
	}
	return &Link{Parent: *span, depth: l.depth + 1}
}

// Encode returns l as it is stored and sent; nothing for nil.
func (l *Link) Encode() string {
	if l == nil {
		return ""
	}
	return string(fmt.Appendf([]byte{marker}, "%s%02x", &l.Parent, l.depth))
}

// Parse reads the link that b begins with. If there is none, it returns nil and b.
func Parse(b []byte) (l *Link, rest []byte) {
	if len(b) < Size || b[0] != marker {
		return nil, b
	}
	parent := wire.ParseTrace(string(b[1 : Size-2]))
	depth, err := strconv.ParseUint(string(b[Size-2:Size]), 16, 8)
	if parent == nil || err != nil { // a Tracer may have given out an ID that is not valid
		return nil, b[Size:]
	}
	return &Link{Parent: *parent, depth: uint8(depth)}, b[Size:]
}
