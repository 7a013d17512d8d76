package vnodes

import (
	"context"
	"reflect"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Describer is a vnode that lists its methods. Nodes then serve them as JSON over HTTP, describe them in
// OpenAPI, and keep metrics for each. typed.Methods is one.
type Describer interface {
	// Endpoints is called once, on a vnode that runs no command. The functions in its result may be called from
	// any goroutine.
	Endpoints() []Endpoint
}

// EndpointKind says how an [Endpoint] is called.
type EndpointKind string

// The kinds of endpoints.
const (
	CommandEndpoint   EndpointKind = "command"
	QueryEndpoint     EndpointKind = "query"
	CoverEndpoint     EndpointKind = "coverage"  // its reply is a list of keys, each with a Reply
	AggregateEndpoint EndpointKind = "aggregate" // a coverage query with one Reply
)

// Endpoint describes one method of a service. For a vnode that reads and writes JSON, Name, Kind and Call.Body
// are enough.
type Endpoint struct {
	Name     string // unique within its kind
	Kind     EndpointKind
	Internal bool // it is listed, and cannot be called over HTTP
	Public   bool // end users may call it; for a command or a query. See Tx.Caller

	// Args and Reply are the types that JSON is read into and written from; any JSON if nil.
	Args, Reply reflect.Type

	// Call is what every call of the method starts from: its bucket, quorums and flags, and in Body the bytes
	// that select the method. The encoded arguments follow them.
	Call wire.Call
	// JSONBody, if set, ends with Call.Body and takes its place before the caller's own JSON, which may be empty. The
	// vnode must read that strictly. Package typed sets it, so that a vnode of another release refuses the arguments
	// that it does not know. It is not used while a member lacks the capability json-calls.
	JSONBody []byte

	// Encode encodes a value of type Args; as JSON if nil.
	Encode func(args any) ([]byte, error)
	// Decode decodes a reply, or the value of a coverage item, into a pointer to a Reply. If it is nil, they
	// are JSON already.
	Decode func(data []byte, reply any) error
	// Once adds an idempotency key to the body of a command. If it is nil, calls with such a key are refused.
	Once func(key string, body []byte) ([]byte, error)
	// Aggregate computes the Reply of an AggregateEndpoint from coverage queries, in place of Call, Encode and Decode.
	Aggregate func(ctx context.Context, cover CoverFunc, args any) (any, error)
}

// CoverFunc runs a coverage query on r replicas of each partition. It fails unless it has read all partitions.
type CoverFunc func(ctx context.Context, body []byte, r wire.Quorum, emit func(Item) error) error
