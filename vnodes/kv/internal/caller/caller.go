package caller

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Cluster is the part of kv.Cluster that requests for keys need.
type Cluster interface {
	Command(ctx context.Context, service string, call wire.Call) ([]byte, error)
	Query(ctx context.Context, service string, call wire.Call) ([]byte, error)
	Commands(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error))
	Queries(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error))
	Ring() *ring.Ring
	Capability(name string) int
}

// Caller is safe for concurrent use.
type Caller struct {
	Cluster  Cluster
	Replicas func() int               // of the service
	Siblings func(bucket string) bool // whether concurrent values are kept
}

// DefaultTimeout is Timeout within one region.
const DefaultTimeout = 5 * time.Second

// Timeout applies if neither the context nor the options set one.
func (k *Caller) Timeout() time.Duration {
	return roundtrip.Of(k.Cluster).Wait(DefaultTimeout, roundtrip.Request)
}

// Result is Query, decoded.
func (k *Caller) Result(ctx context.Context, bucket string, key []byte, q codec.QueryOp, o kvcall.Options) (codec.Result, error) {
	reply, err := k.Query(ctx, bucket, key, q, o)
	if err != nil {
		return codec.Result{}, err
	}
	return codec.ParseResult(reply)
}

// Query asks for the encoded codec.Result of a key.
func (k *Caller) Query(ctx context.Context, bucket string, key []byte, q codec.QueryOp, o kvcall.Options) ([]byte, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return nil, err
	}
	ctx, cancel := kvcall.Bound(ctx, o.Timeout, k.Timeout())
	defer cancel()
	reply, err := k.Cluster.Query(ctx, codec.Service, o.Query(bucket, key, codec.AppendQuery(nil, q)))
	if err == nil && q == codec.QueryGet {
		err = memory.AccountOf(ctx).Grow(len(reply))
	}
	return reply, err
}

// Command sends c to the key's vnode.
func (k *Caller) Command(ctx context.Context, bucket string, key []byte, c *codec.Command, o kvcall.Options) ([]byte, error) {
	return k.Cluster.Command(ctx, codec.Service, o.Command(bucket, key, kvcall.Encode(c)))
}

// Key returns the way to a key for an operation of several requests.
func (k *Caller) Key(ctx context.Context, bucket string, key []byte, o kvcall.Options) *kvcall.Key {
	return &kvcall.Key{
		Exact: k.Cluster.Ring().Exact(bucket), Single: k.Replicas() == 1,
		Query:   func(q codec.QueryOp) ([]byte, error) { return k.Query(ctx, bucket, key, q, o) },
		Command: func(c *codec.Command) ([]byte, error) { return k.Command(ctx, bucket, key, c, o) },
	}
}

// LeftToFallback reports that a reading command did not run because the only replica is away. In a quorum
// bucket its fallback still reads and takes blind writes.
func (k *Caller) LeftToFallback(bucket string, err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && (e.Code == wire.Unavailable || e.Code == wire.NotReadable) && k.Replicas() == 1 && !k.Cluster.Ring().Exact(bucket)
}

// Code is the code of err. A caller who stopped waiting does not know what became of it.
func Code(err error) wire.Code {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return wire.Maybe
	}
	return wire.Internal
}
