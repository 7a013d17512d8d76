package otlp

import (
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/tracing"
)

// The JSON form of OTLP's ExportTraceServiceRequest, of version 1: ids in hexadecimal, 64-bit
// integers as text.
type (
	otlpRequest struct {
		ResourceSpans []otlpResourceSpans `json:"resourceSpans"`
	}
	otlpResourceSpans struct {
		Resource   otlpResource     `json:"resource"`
		ScopeSpans []otlpScopeSpans `json:"scopeSpans"`
	}
	otlpResource struct {
		Attributes []otlpAttribute `json:"attributes"`
	}
	otlpScopeSpans struct {
		Scope otlpScope  `json:"scope"`
		Spans []otlpSpan `json:"spans"`
	}
	otlpScope struct {
		Name    string `json:"name"`
		Version string `json:"version"`
	}
	otlpSpan struct {
		TraceID    string          `json:"traceId"`
		SpanID     string          `json:"spanId"`
		State      string          `json:"traceState,omitempty"`
		Parent     string          `json:"parentSpanId,omitempty"`
		Flags      uint32          `json:"flags"`
		Name       string          `json:"name"`
		Kind       int             `json:"kind"`
		Begun      string          `json:"startTimeUnixNano"`
		Ended      string          `json:"endTimeUnixNano"`
		Attributes []otlpAttribute `json:"attributes"`
		Status     otlpStatus      `json:"status"`
		Links      []otlpLink      `json:"links,omitempty"`
	}
	otlpLink struct {
		TraceID string `json:"traceId"`
		SpanID  string `json:"spanId"`
	}
	otlpStatus struct {
		Code    int    `json:"code,omitempty"` // 2: it failed
		Message string `json:"message,omitempty"`
	}
	otlpAttribute struct {
		Key   string    `json:"key"`
		Value otlpValue `json:"value"`
	}
	otlpValue struct {
		Text   *string `json:"stringValue,omitempty"`
		Number *string `json:"intValue,omitempty"`
	}
)

func textAttribute(key, value string) otlpAttribute {
	return otlpAttribute{key, otlpValue{Text: &value}}
}

// encode makes the request of a batch.
func (e *exporter) encode(batch []*span) otlpRequest {
	version := ringcore.Version()
	spans := make([]otlpSpan, len(batch))
	for i, s := range batch {
		spans[i] = s.encode()
	}
	resource := map[string]string{"service.instance.id": e.node, "service.version": version}
	maps.Copy(resource, e.target.resource)
	attributes := make([]otlpAttribute, 0, len(resource))
	for _, name := range slices.Sorted(maps.Keys(resource)) {
		attributes = append(attributes, textAttribute(name, resource[name]))
	}
	return otlpRequest{[]otlpResourceSpans{{
		Resource:   otlpResource{attributes},
		ScopeSpans: []otlpScopeSpans{{otlpScope{tracing.Scope, version}, spans}},
	}}}
}

func (s *span) encode() otlpSpan {
	x := otlpSpan{
		TraceID: hex.EncodeToString(s.trace.ID[:]), SpanID: hex.EncodeToString(s.trace.Span[:]), Flags: uint32(s.trace.Flags), Name: s.info.Name(),
		Kind:  map[ringcore.SpanKind]int{ringcore.SpanInside: 1, ringcore.SpanServer: 2, ringcore.SpanClient: 3}[s.info.Kind],
		Begun: strconv.FormatInt(s.begun.UnixNano(), 10), Ended: strconv.FormatInt(s.end.UnixNano(), 10), State: s.trace.State,
	}
	if s.info.Consumer {
		x.Kind = 5
	}
	if s.parent != [8]byte{} {
		x.Parent = hex.EncodeToString(s.parent[:])
	}
	for key, value := range s.outcome.Attributes {
		x.Attributes = append(x.Attributes, textAttribute(key, value))
	}
	for key, value := range s.info.Attributes {
		x.Attributes = append(x.Attributes, textAttribute(key, value))
	}
	if s.info.Partition >= 0 {
		x.Attributes = append(x.Attributes, otlpAttribute{tracing.PartitionKey, otlpValue{Number: new(strconv.Itoa(s.info.Partition))}})
	}
	for _, link := range s.info.Links {
		x.Links = append(x.Links, otlpLink{hex.EncodeToString(link.ID[:]), hex.EncodeToString(link.Span[:])})
	}
	if s.outcome.Failed {
		x.Status = otlpStatus{2, s.outcome.Description()}
	}
	return x
}

// protoMessage is a message in the Protocol Buffers encoding. Each method appends a field.
type protoMessage []byte

func (m protoMessage) tag(field, wireType uint64) protoMessage {
	return binary.AppendUvarint(m, field<<3|wireType)
}

func (m protoMessage) varint(field, v uint64) protoMessage {
	return binary.AppendUvarint(m.tag(field, 0), v)
}

func (m protoMessage) fixed64(field, v uint64) protoMessage {
	return binary.LittleEndian.AppendUint64(m.tag(field, 1), v)
}

func (m protoMessage) bytes(field uint64, b []byte) protoMessage {
	return append(binary.AppendUvarint(m.tag(field, 2), uint64(len(b))), b...)
}

func (m protoMessage) text(field uint64, s string) protoMessage { return m.bytes(field, []byte(s)) }

func (m protoMessage) fixed32(field uint64, v uint32) protoMessage {
	return binary.LittleEndian.AppendUint32(m.tag(field, 5), v)
}

// proto encodes r with the field numbers of OTLP's trace.proto.
func (r otlpRequest) proto() (m protoMessage) {
	for _, rs := range r.ResourceSpans {
		resource := protoMessage{}.bytes(1, protoMessage{}.attributes(1, rs.Resource.Attributes))
		for _, ss := range rs.ScopeSpans {
			scope := protoMessage{}.bytes(1, protoMessage{}.text(1, ss.Scope.Name).text(2, ss.Scope.Version))
			for i := range ss.Spans {
				scope = scope.bytes(2, ss.Spans[i].proto())
			}
			resource = resource.bytes(2, scope)
		}
		m = m.bytes(1, resource)
	}
	return m
}

func (s *otlpSpan) proto() protoMessage {
	status := protoMessage{}.text(2, s.Status.Message).varint(3, uint64(s.Status.Code))
	m := protoMessage{}.bytes(1, otlpID(s.TraceID)).bytes(2, otlpID(s.SpanID)).bytes(4, otlpID(s.Parent)).
		text(5, s.Name).varint(6, uint64(s.Kind)).fixed64(7, otlpNumber(s.Begun)).fixed64(8, otlpNumber(s.Ended)).
		attributes(9, s.Attributes)
	if s.State != "" {
		m = m.text(3, s.State)
	}
	for _, link := range s.Links {
		m = m.bytes(13, protoMessage{}.bytes(1, otlpID(link.TraceID)).bytes(2, otlpID(link.SpanID)))
	}
	return m.bytes(15, status).fixed32(16, s.Flags)
}

func (m protoMessage) attributes(field uint64, list []otlpAttribute) protoMessage {
	for _, a := range list {
		var value protoMessage
		if a.Value.Text != nil {
			value = value.text(1, *a.Value.Text)
		} else {
			value = value.varint(3, otlpNumber(*a.Value.Number))
		}
		m = m.bytes(field, protoMessage{}.text(1, a.Key).bytes(2, value))
	}
	return m
}

// otlpID and otlpNumber read what encode has written as text for JSON, which cannot fail.
func otlpID(text string) []byte {
	id, _ := hex.DecodeString(text)
	return id
}

func otlpNumber(text string) uint64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return uint64(n)
}
