package kv

import (
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// ErrNotFound is returned when a read quorum agrees that a key has no value.
var ErrNotFound error = kvcall.ErrNotFound

// Object is the result of reading a key.
type Object struct {
	Value   []byte        // the newest, if there are several
	Expires time.Time     // zero for never
	Context codec.Context // causal context of this read; pass it to the next write

	// Siblings lists all concurrent values, newest first and including Value, if there are several.
	Siblings []Sibling

	// Fields is nil unless the value is a hash. Value then holds the same fields as JSON.
	Fields map[string][]byte
}

// Sibling is one of several values of a key, with the fields Value and Expires. See [kvcall.Sibling].
type Sibling = kvcall.Sibling

func object(o kvcall.Object, err error) (Object, error) { return Object(o), err }

// KV is the in-process API of the key/value service. It is safe for concurrent use.
type KV struct {
	cluster  Cluster
	call     *caller.Caller
	watchers *feed.Pool
}

// New returns a KV over c. n returns the service's replica count, and siblings reports whether a bucket
// keeps concurrent values.
func New(c Cluster, n func() int, siblings func(bucket string) bool) *KV {
	return &KV{cluster: c, call: &caller.Caller{Cluster: c, Replicas: n, Siblings: siblings}, watchers: new(feed.Pool)}
}

// Get reads a key: ErrNotFound if it has no value.
func (k *KV) Get(ctx context.Context, bucket string, key []byte, o Options) (Object, error) {
	reply, err := k.call.Query(ctx, bucket, key, codec.QueryGet, o.request())
	if err == nil && len(reply) > wire.LongBody {
		return longObject(ctx, reply)
	}
	return object(kvcall.ParseObject(reply, err))
}

// GetAll reads several keys, at a lower cost than separate Gets. It calls each with the results, in order.
func (k *KV) GetAll(ctx context.Context, bucket string, keys [][]byte, o Options, each func(i int, obj Object, err error)) {
	body := codec.AppendQuery(nil, codec.QueryGet)
	call := func(i int) (wire.Call, error) {
		return o.request().Query(bucket, keys[i], body), codec.CheckKey(bucket, keys[i])
	}
	together(ctx, &o, k.cluster.Queries, len(keys), call, func(i int, reply []byte, err error) {
		obj, err := object(kvcall.ParseObject(reply, err))
		each(i, obj, err)
	})
}

// Pair is one write of a PutAll.
type Pair struct {
	Key, Value []byte
	Expires    time.Time // zero for never
}

// PutAll writes several keys, at a lower cost than separate Puts. It calls each with the results, in
// order.
func (k *KV) PutAll(ctx context.Context, bucket string, pairs []Pair, o Options, each func(i int, err error)) {
	call := func(i int) (wire.Call, error) {
		p := &pairs[i]
		if err := kvcall.CheckPut(bucket, p.Key, p.Value); err != nil {
			return wire.Call{}, err
		}
		c := codec.Command{Op: codec.OpPut, Context: o.Context, Expires: codec.Expiry(p.Expires), Value: p.Value}
		return o.request().Command(bucket, p.Key, kvcall.Encode(&c)), nil
	}
	together(ctx, &o, k.cluster.Commands, len(pairs), call, func(i int, _ []byte, err error) { each(i, err) })
}

// together runs n calls concurrently with run, and reports the results to each in order. One for
// which call returns an error is not run.
func together(ctx context.Context, o *Options, run func(context.Context, string, []wire.Call, func(int, []byte, error)),
	n int, call func(i int) (wire.Call, error), each func(i int, reply []byte, err error),
) {
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.Timeout)
		defer cancel()
	}
	calls := make([]wire.Call, 0, n)
	wrong := map[int]error{}
	for i := range n {
		c, err := call(i)
		if err != nil {
			wrong[i] = err
			continue
		}
		c.Flags |= wire.CallBatchable
		calls = append(calls, c)
	}
	next := 0
	refused := func() {
		for ; next < n && wrong[next] != nil; next++ {
			each(next, nil, wrong[next])
		}
	}
	run(ctx, codec.Service, calls, func(_ int, reply []byte, err error) {
		refused()
		each(next, reply, err)
		next++
	})
	refused()
}

// Stat is Get without the value.
func (k *KV) Stat(ctx context.Context, bucket string, key []byte, o Options) (Object, error) {
	return object(kvcall.ParseObject(k.call.Query(ctx, bucket, key, codec.QueryStat, o.request())))
}

// Put stores value under key. In a bucket with siblings it replaces only the values that o.Context has
// seen.
func (k *KV) Put(ctx context.Context, bucket string, key, value []byte, o Options) error {
	if err := kvcall.CheckPut(bucket, key, value); err != nil {
		return err
	}
	ctx, cancel := o.bound(ctx, k.call.Timeout())
	defer cancel()
	_, err := k.call.Command(ctx, bucket, key, &codec.Command{Op: codec.OpPut, Context: o.Context, Expires: codec.Expiry(o.Expires), Value: value, Hash: o.hash}, o.request())
	return err
}

// Replace is Put for callers without a context. In a bucket with siblings it replaces all values that a
// read returns now.
func (k *KV) Replace(ctx context.Context, bucket string, key, value []byte, o Options) error {
	if !k.call.Siblings(bucket) {
		return k.Put(ctx, bucket, key, value, o)
	}
	ctx, cancel := o.bound(ctx, k.call.Timeout())
	defer cancel()
	now, err := k.call.Result(ctx, bucket, key, codec.QueryStat, o.request())
	if err != nil {
		return err
	}
	o.Context = now.Context()
	return k.Put(ctx, bucket, key, value, o)
}

// Delete removes a key and returns the old object, or ErrNotFound. In a bucket with siblings it removes
// the values that o.Context has seen, or those that a read returns now. In a quorum bucket, two
// concurrent Deletes may return the same value.
func (k *KV) Delete(ctx context.Context, bucket string, key []byte, o Options) (Object, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return Object{}, err
	}
	ctx, cancel := o.bound(ctx, k.call.Timeout())
	defer cancel()
	all := o.Context.IsZero() || !k.call.Siblings(bucket)
	if all && k.call.Exact(bucket) {
		if err := k.roomForValue(ctx, bucket, key, &o); err != nil {
			return Object{}, err
		}
	}
	return object(k.call.Key(ctx, bucket, key, o.request()).Delete(o.Context, all))
}

// roomForValue fails if the key's value does not fit the caller's memory budget. A command that removes
// the value cannot be refused afterwards.
func (k *KV) roomForValue(ctx context.Context, bucket string, key []byte, o *Options) error {
	budget := memory.AccountOf(ctx).Budget()
	if budget.Take(codec.MaxValue) {
		budget.Give(codec.MaxValue)
		return nil
	}
	_, err := k.call.Query(ctx, bucket, key, codec.QueryGet, o.request())
	return err
}

// Pong says who answered a Ping.
type Pong struct {
	Partition ring.Partition
	Node      ring.NodeID
	Name      string // the node's name
}

// Ping contacts the vnode of key in bucket. An empty key picks a random vnode.
func (k *KV) Ping(ctx context.Context, bucket string, key []byte, o Options) (Pong, error) {
	if len(key) == 0 {
		key = []byte(rand.Text())
	}
	o.R = max(o.R, 1)
	reply, err := k.call.Query(ctx, bucket, key, codec.QueryPing, o.request())
	if err != nil {
		return Pong{}, err
	}
	p, err := codec.ParsePong(reply)
	node := ring.NodeID(p.Node)
	return Pong{Partition: ring.Partition(p.Partition), Node: node, Name: k.cluster.NodeName(node)}, err
}

// ErrUnmet reports that the condition of a write failed, where an error is wanted instead of an Outcome.
var ErrUnmet error = &wire.Error{Code: wire.Unmet, Message: "the key is not as the condition says: read it, and decide anew"}

// Outcome is the result of a conditional write.
type Outcome struct {
	Applied bool
	Old     *Object // the previous object; nil if there was none
}

// PutIf replaces all values of key if cond holds, and returns the previous object. In a quorum
// bucket with several replicas, two concurrent conditional writes may both succeed.
func (k *KV) PutIf(ctx context.Context, bucket string, key, value []byte, cond codec.Cond, o Options) (Outcome, error) {
	if err := kvcall.CheckPut(bucket, key, value); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := o.bound(ctx, k.call.Timeout())
	defer cancel()
	c := codec.Command{Op: codec.OpPutIf, Cond: cond, Context: o.Context, Expires: codec.Expiry(o.Expires), Value: value, Hash: o.hash}
	return outcome(k.call.Key(ctx, bucket, key, o.request()).PutIf(&c, codec.QueryGet))
}

// Expire sets the expiry of key's newest value and drops its siblings. A zero at removes the expiry.
// Applied is false if there is no value, or no expiry to remove. It is as exact as PutIf.
func (k *KV) Expire(ctx context.Context, bucket string, key []byte, at time.Time, o Options) (Outcome, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := o.bound(ctx, k.call.Timeout())
	defer cancel()
	return outcome(k.call.Key(ctx, bucket, key, o.request()).Expire(codec.Expiry(at)))
}

func outcome(r codec.Outcome, err error) (Outcome, error) {
	if err != nil {
		return Outcome{}, err
	}
	out := Outcome{Applied: r.Applied}
	if old, err := object(kvcall.ObjectOf(&r.Old)); err == nil {
		out.Old = &old
	}
	return out, nil
}

// Tx reads and writes keys within [KV.Transact], with the methods Get, Put, PutTTL and Delete. See [txn.Tx].
type Tx = txn.Tx

// Transact runs fn as a strictly serializable transaction on any keys of exact buckets. If fn returns
// nil, all its writes take effect at once. Otherwise none does, and Transact returns fn's error.
//
// If a key that fn has read changes before the commit, fn runs again, so it should have no side effects.
// Retries end with ctx, or after 5 s if ctx has no deadline.
func (k *KV) Transact(ctx context.Context, fn func(tx *Tx) error) error {
	var o Options
	ctx, cancel := o.bound(ctx, k.call.Timeout())
	defer cancel()
	return k.call.Coordinator(o.request()).Transact(ctx, fn)
}

// Increment atomically adds by to the decimal number under a key of an exact bucket, and returns the sum.
// A missing key counts as 0. o.Expires applies only if the key has no expiry yet.
func (k *KV) Increment(ctx context.Context, bucket string, key []byte, by int64, o Options) (int64, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return 0, err
	}
	replies, err := k.call.Run(ctx, codec.Part{Bucket: bucket, Key: key, Program: txn.Increment(key, by, o.Expires)}, o.request())
	if err != nil {
		return 0, err
	}
	return replies[0].Int, nil
}

// Resolve ends abandoned transactions until ctx ends; each node runs it once. local returns the values
// that the node's replicas hold under codec.LockTableKey.
func Resolve(ctx context.Context, k *KV, local func() [][]byte, log *slog.Logger) {
	locks := func() []codec.Lock { return parseLockTables(local()) }
	resolver := txn.Resolver{Coordinator: k.call.Coordinator(kvcall.Options{}), Locks: locks, Log: log}
	resolver.Run(roundtrip.With(ctx, k.cluster))
}

// Cluster is what the key/value service needs of the node that it runs on. All
// methods may be called from any goroutine. Errors that are *wire.Error keep their
// code on the way to the caller.
type Cluster interface {
	// Command routes a command to the key's partition and returns the service's reply.
	// It returns an error of code Maybe if the command may have run.
	Command(ctx context.Context, service string, call wire.Call) ([]byte, error)
	// Query routes a query, which may be answered by several replicas and resolved.
	Query(ctx context.Context, service string, call wire.Call) ([]byte, error)
	// Commands runs several commands concurrently, waits for all of them, and reports the results in order.
	// Without a deadline in ctx, the node's timeout applies. The calls' bodies must never be modified.
	Commands(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error))
	// Queries sends queries as Commands sends commands.
	Queries(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error))
	// Cover runs a coverage query over all partitions, from r slots of each. It calls
	// emit from one goroutine at a time, with items of a partition in key order and
	// without deleted ones; the slices are valid only during the call. An error of
	// emit ends the query and is returned. complete is false if parts are missing.
	Cover(ctx context.Context, service string, body []byte, r wire.Quorum,
		emit func(p ring.Partition, node ring.NodeID, it *wire.Item) error) (complete bool, missing []ring.Partition, err error)
	// Ring is the newest ring that the node knows.
	Ring() *ring.Ring
	// NodeName returns a node's name, or its id if the name is unknown.
	NodeName(ring.NodeID) string
	// Capability returns the version of a capability that all members support; 0 if one lacks it.
	Capability(name string) int
}
