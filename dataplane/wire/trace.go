package wire

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
)

// CapDigest in a Hello's Caps says that the speaker answers reads with FlagDigest. Others get none.
const CapDigest = "digest"

// CapTrace in a Hello's Caps says that the speaker reads traces behind the bodies of
// requests. To others none is sent.
const CapTrace = "trace"

// TraceSize is the length of an encoded Trace in bytes, without its State.
const TraceSize = 25

// Trace names a span of a trace as W3C trace context does: it is the parent of the work done for
// a request.
type Trace struct {
	ID    [16]byte
	Span  [8]byte
	Flags byte   // bit 0: sampled
	State string // the header tracestate; see WithState
}

// maxTraceState is how many bytes of tracestate W3C Trace Context asks to pass on.
const maxTraceState = 512

// WithState returns t, or a copy, with that tracestate; nil if t is nil. It leaves out the entries beyond 512 bytes, and
// all of them if one is not ASCII.
func (t *Trace) WithState(state string) *Trace {
	state = fitState(state)
	if t == nil || t.State == state {
		return t
	}
	changed := *t
	changed.State = state
	return &changed
}

func fitState(state string) string {
	if len(state) > maxTraceState {
		state = state[:max(strings.LastIndexByte(state[:maxTraceState+1], ','), 0)]
	}
	if strings.ContainsFunc(state, func(r rune) bool { return r > '~' }) {
		return ""
	}
	return state
}

// TraceKey is the context key of a call's parent *Trace.
type TraceKey struct{}

// Sampled reports whether the trace is recorded.
func (t *Trace) Sampled() bool { return t != nil && t.Flags&1 != 0 }

// String is t as in the HTTP header traceparent.
func (t *Trace) String() string { return fmt.Sprintf("00-%x-%x-%02x", t.ID, t.Span, t.Flags) }

// ParseTrace reads the HTTP header traceparent; nil if it is not well-formed. Of later versions it
// reads what this one knows.
func ParseTrace(s string) *Trace {
	if len(s) < 55 || s[2] != '-' || s[35] != '-' || s[52] != '-' || s[:2] == "ff" || s != strings.ToLower(s) ||
		len(s) > 55 && (s[:2] == "00" || s[55] != '-') {
		return nil
	}
	t := &Trace{}
	var version, flags [1]byte
	for _, x := range []struct {
		to   []byte
		from string
	}{{version[:], s[:2]}, {t.ID[:], s[3:35]}, {t.Span[:], s[36:52]}, {flags[:], s[53:55]}} {
		if _, err := hex.Decode(x.to, []byte(x.from)); err != nil {
			return nil
		}
	}
	if t.ID == [16]byte{} || t.Span == [8]byte{} {
		return nil
	}
	t.Flags = flags[0]
	return t
}

// appendTrace appends the encoding of t: its state, and then the other fields in order.
func appendTrace(dst []byte, t *Trace) []byte {
	dst = append(dst, fitState(t.State)...)
	return append(append(append(dst, t.ID[:]...), t.Span[:]...), t.Flags)
}

// traceSizes are the lengths of the parts that follow a frame's body.
type traceSizes struct{ state, trailer int }

func traceSizesOf(header []byte) traceSizes {
	return traceSizes{state: min(int(binary.BigEndian.Uint16(header[53:])), maxTraceState), trailer: int(header[52])}
}

// parseTrace takes those parts off the body's end.
func (f *Frame) parseTrace(sizes traceSizes) error {
	if err := f.parseTrailer(sizes.trailer); err != nil || f.Trace == nil {
		return err
	}
	at := len(f.Body) - sizes.state
	if at < 0 {
		return ErrTrailer
	}
	f.Trace.State = fitState(string(f.Body[at:]))
	f.Body = f.Body[:at:at]
	return nil
}

// parseTrailer takes n bytes off the body's end: a Trace, and what later versions may have besides.
func (f *Frame) parseTrailer(n int) error {
	if n == 0 {
		return nil
	}
	at := len(f.Body) - n
	if at < 0 {
		return ErrTrailer
	}
	if b := f.Body[at:]; n >= TraceSize {
		f.Trace = &Trace{ID: [16]byte(b), Span: [8]byte(b[16:]), Flags: b[24]}
	}
	f.Body = f.Body[:at:at]
	if at == 0 {
		f.Body = nil
	}
	return nil
}

// Tracer is told what a node does for requests that are traced. Its methods may be called from
// any goroutine and must not block.
type Tracer interface {
	// Start begins a span under parent; without one it may begin a trace. It returns nil for
	// what shall not be recorded, and for a parent that is not sampled.
	Start(parent *Trace, name string, about SpanInfo) Span
}

// Span is a timed operation in a trace.
type Span interface {
	// Trace returns the context for child spans. It must not change.
	Trace() *Trace
	// End says how it ended. It is called once.
	End(code Code)
}

// SpanInfo is what a span is about. What does not apply is empty, or -1.
type SpanInfo struct {
	Kind      SpanKind
	Service   string
	Partition int
	Peer      string // id of the other node
}

// SpanKind says on which side of a conversation a span is.
type SpanKind uint8

// The kinds.
const (
	SpanInside SpanKind = iota // internal work
	SpanServer                 // it serves a request that came over a network
	SpanClient                 // it waits for another node's answer
)
