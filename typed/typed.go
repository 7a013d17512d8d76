package typed

import (
	"context"
	"reflect"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// Caller sends calls to a cluster. A *ringcore.Node is a Caller, and [Client] turns a Go client into one.
type Caller interface {
	Command(ctx context.Context, service string, call ringcore.Call) ([]byte, error)
	Query(ctx context.Context, service string, call ringcore.Call) ([]byte, error)
	Cover(ctx context.Context, service string, body []byte, o ringcore.CoverOptions, emit func(ringcore.CoverItem) error) (ringcore.CoverResult, error)
}

// Options set the bucket and the quorums of a call; the zero value selects the service's defaults. Options are part
// of a method's declaration. To change them for one call, change a copy of the declaration.
//
//	sure := enter
//	sure.Quorum = ringcore.All
//	room, err := sure.Do(ctx, node, "kitchen", Enter{Name: "ann"})
//
// The bucket is a name that is hashed together with the key to choose a partition. It does not give keys a separate
// namespace, so use the same bucket for all methods of a service. To separate tenants, put the tenant's name into the
// key, as in "acme/ann". If a service keeps state under a second bucket, the cluster's status shows a warning. A call
// fails if it finds that its key's state was written under a different bucket.
type Options struct {
	Bucket  string          // bucket and key together select the partition; use one for the whole service
	Quorum  ringcore.Quorum // replicas that must answer: W for a command, R for a query
	Primary ringcore.Quorum // how many of them must be primaries (the key's own replicas), not fallbacks: PW or PR
	Sloppy  bool            // count fallbacks (nodes that stand in for unreachable ones) towards the quorum
	Strict  bool            // never count fallbacks, even if the bucket is set to sloppy
}

func (o Options) call(key string, body []byte) ringcore.Call {
	c := ringcore.Call{Bucket: o.Bucket, Key: []byte(key), Quorum: o.Quorum, Primary: o.Primary, Body: body}
	if o.Sloppy {
		c.Flags |= ringcore.Sloppy
	}
	if o.Strict {
		c.Flags |= ringcore.Strict
	}
	return c
}

// Command declares a method that changes a key. It takes arguments of type A, and replies with an R.
type Command[A, R any] struct {
	Service string
	Name    string // unique among the service's commands; keep it stable across releases
	Blind   bool   // the command does not read the value that it replaces; only for BlindMethods
	Codec   Codec  // JSON if nil
	Options
	// Internal allows only timers, messages, tasks and the service's own WhileLeading to run the command. Other callers are refused.
	Internal bool
	// Public lets your application's end users call the command, through Node.PublicHandler. The command's handler must
	// check that the user, whose name is tx.Caller(), is allowed to do this.
	Public bool
	// KeepReply is how long the reply to a call with an idempotency key is kept; 24 hours if zero. See Once.
	KeepReply time.Duration

	once    string // the idempotency key
	hasOnce bool   // Once was called
}

// untypedCommand has the methods of a Command that need no type parameters. They are compiled once, and not for each
// command of a program.
type untypedCommand Command[struct{}, struct{}]

func (c *Command[A, R]) untyped() *untypedCommand { return (*untypedCommand)(c) }

// By sets the command's handler. A partition runs one command at a time. The handler's writes are durable before
// the reply is sent, and are rolled back if it returns an error.
func (c Command[A, R]) By(fn func(tx *ringcore.Tx, args A) (R, error)) Method {
	return c.untyped().method(reflect.TypeFor[A](), reflect.TypeFor[R](), stateOf(fn), by(c.Codec, fn))
}

func (c *untypedCommand) method(args, reply reflect.Type, state *storing, run func(*ringcore.Tx, []byte) ([]byte, error)) Method {
	return Method{
		kind:      command,
		name:      c.Name,
		service:   c.Service,
		state:     state,
		takes:     newParameter(args, c.Codec),
		blind:     c.Blind,
		internal:  c.Internal,
		public:    c.Public,
		keepReply: c.KeepReply,
		endpoint:  func() vnodes.Endpoint { return c.endpoint(args, reply) },
		run:       run,
	}
}

// Call returns the encoded call that Do would send, for example to pass to vnodetest.
func (c Command[A, R]) Call(key string, args A) (ringcore.Call, error) {
	body, err := c.untyped().withOnce(callBody(command, c.Codec, c.Name, args))
	if err != nil {
		return ringcore.Call{}, err
	}
	call := c.call(key, body)
	if c.Blind {
		call.Flags |= ringcore.Blind
	}
	return call, nil
}

// Do runs the command on key, and returns its reply. Its errors are those of ringcore.Node.Command.
func (c Command[A, R]) Do(ctx context.Context, on Caller, key string, args A) (r R, err error) {
	call, err := c.Call(key, args)
	if err != nil {
		return r, err
	}
	b, err := on.Command(ctx, c.Service, call)
	return reply[R](c.Codec, c.Name, b, err, wire.Maybe) // its writes are there
}

// Query declares a read-only method with arguments A and reply R. Queries run concurrently with commands.
type Query[A, R any] struct {
	Service string
	Name    string // unique among the service's queries; keep it stable across releases
	Codec   Codec  // JSON if nil
	Options
	// Public lets your application's end users call the query and subscribe to it, through Node.PublicHandler. The query's
	// handler must check that the user, whose name is tx.Caller(), is allowed to see the reply.
	Public bool
}

// By sets the query's handler, which may be called concurrently.
func (q Query[A, R]) By(fn func(tx *ringcore.Tx, args A) (R, error)) Method {
	return (*untypedQuery)(&q).method(reflect.TypeFor[A](), reflect.TypeFor[R](), stateOf(fn), by(q.Codec, fn))
}

// untypedQuery has the methods of a Query that need no type parameters, like untypedCommand.
type untypedQuery Query[struct{}, struct{}]

func (q *untypedQuery) method(args, reply reflect.Type, state *storing, run func(*ringcore.Tx, []byte) ([]byte, error)) Method {
	return Method{
		kind:     query,
		name:     q.Name,
		service:  q.Service,
		state:    state,
		takes:    newParameter(args, q.Codec),
		public:   q.Public,
		endpoint: func() vnodes.Endpoint { return q.endpoint(args, reply) },
		run:      run,
	}
}

// Call returns the encoded call that Do would send.
func (q Query[A, R]) Call(key string, args A) (ringcore.Call, error) {
	body, err := callBody(query, q.Codec, q.Name, args)
	if err != nil {
		return ringcore.Call{}, err
	}
	return q.call(key, body), nil
}

// Do runs the query on key, and returns its reply.
func (q Query[A, R]) Do(ctx context.Context, on Caller, key string, args A) (r R, err error) {
	call, err := q.Call(key, args)
	if err != nil {
		return r, err
	}
	b, err := on.Query(ctx, q.Service, call)
	return reply[R](q.Codec, q.Name, b, err, wire.Internal)
}
