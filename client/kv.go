package client

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

var kvService = wire.ServiceID(codec.Service)

// Object is the result of reading a key.
type Object struct {
	Value   []byte    // the newest, if there are several
	Expires time.Time // zero for never
	Context Context   // causal context of this read; pass it to the next write

	// Siblings lists all concurrent values, newest first and including Value, if there are several. To replace them all
	// with a single value, call Put with this Object's Context in WriteOptions.Context.
	Siblings []Sibling

	// Fields is set if the key holds a Redis hash. Value is then the hash as JSON.
	Fields map[string][]byte
}

// Sibling is one of several values of a key.
type Sibling struct {
	Value   []byte
	Expires time.Time // zero for never
}

// object returns its arguments with the client's types and ErrNotFound.
func object(o kvcall.Object, err error) (Object, error) {
	if err == kvcall.ErrNotFound { //nolint:errorlint // callers may compare with ==
		err = ErrNotFound
	}
	obj := Object{Value: o.Value, Expires: o.Expires, Context: Context{o.Context}, Fields: o.Fields}
	for _, s := range o.Siblings {
		obj.Siblings = append(obj.Siblings, Sibling(s))
	}
	return obj, err
}

// Get reads a key. It returns ErrNotFound if the key has no value.
func (c *Client) Get(ctx context.Context, bucket string, key []byte, o ReadOptions) (Object, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return Object{}, err
	}
	return object(kvcall.ParseObject(c.query(ctx, bucket, key, codec.QueryGet, &o)))
}

func (c *Client) query(ctx context.Context, bucket string, key []byte, q codec.QueryOp, o *ReadOptions) ([]byte, error) {
	r := readRequest(bucket, key, codec.AppendQuery(nil, q), o)
	return c.do(ctx, &r, o.Timeout)
}

// commandBuffers hold encoded commands. Each try sends a copy.
var commandBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (c *Client) command(ctx context.Context, bucket string, key []byte, cmd *codec.Command, o *WriteOptions) ([]byte, error) {
	body := commandBuffers.Get().(*[]byte)
	defer commandBuffers.Put(body)
	*body = codec.AppendCommand(slices.Grow((*body)[:0], cmd.Size()), cmd)
	r := writeRequest(bucket, key, *body, o)
	return c.do(ctx, &r, o.Timeout)
}

// Put stores value under key. In a bucket that keeps siblings (concurrent values of a key), Put replaces only the
// values returned by the read from which o.Context came. Any other values remain beside the new value.
func (c *Client) Put(ctx context.Context, bucket string, key, value []byte, o WriteOptions) error {
	if err := kvcall.CheckPut(bucket, key, value); err != nil {
		return err
	}
	if o.cond() == 0 {
		_, err := c.command(ctx, bucket, key, new(o.put(value)), &o)
		return err
	}
	ctx, cancel := c.bound(ctx, o.Timeout)
	defer cancel()
	return putIf(c.key(ctx, bucket, key, o), new(o.put(value)))
}

// key returns the way to a key for a write of several requests.
func (c *Client) key(ctx context.Context, bucket string, key []byte, o WriteOptions) *kvcall.Key {
	r := c.view.Load().ring
	return &kvcall.Key{
		Exact: r.Exact(bucket), Single: r.N == 1,
		Query: func(q codec.QueryOp) ([]byte, error) {
			return c.query(ctx, bucket, key, q, &ReadOptions{Sloppy: o.Sloppy, Strict: o.Strict})
		},
		Command: func(cmd *codec.Command) ([]byte, error) { return c.command(ctx, bucket, key, cmd, &o) },
	}
}

func putIf(k *kvcall.Key, cmd *codec.Command) error {
	out, err := k.PutIf(cmd, codec.QueryStat)
	if err == nil && !out.Applied {
		return ErrUnmet
	}
	return err
}

// Delete deletes a key, and returns the old object, or ErrNotFound. In an exact (strongly consistent) bucket, Delete is
// atomic, and ignores o.Context unless o.IfUnchanged is set.
//
// In a quorum (leaderless) bucket, Delete is a read and then a write, so two concurrent Deletes may return the same
// value. If the bucket keeps siblings (concurrent values of a key), Delete removes only the values returned by the read
// from which o.Context came. Without a Context, it removes all current values.
func (c *Client) Delete(ctx context.Context, bucket string, key []byte, o WriteOptions) (Object, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return Object{}, err
	}
	ctx, cancel := c.bound(ctx, o.Timeout)
	defer cancel()
	k := c.key(ctx, bucket, key, o)
	if !o.IfUnchanged {
		return object(k.Delete(o.Context.seen, k.Exact || o.Context.IsZero()))
	}
	old, err := object(kvcall.ParseObject(k.Query(codec.QueryGet)))
	if err == nil { // storing a value that has expired deletes the key
		err = putIf(k, &codec.Command{Op: codec.OpPutIf, Cond: codec.IfUnchanged | codec.IfExists, Context: o.Context.seen, Expires: 1})
	}
	return old, err
}

// Pong says who answered a Ping.
type Pong struct {
	Partition ring.Partition
	Node      string // the node's name
}

// Ping sends a test request to a replica of the partition that holds key in the bucket "default", and reports which
// node answered. If key is empty, Ping picks a random partition.
func (c *Client) Ping(ctx context.Context, key []byte) (Pong, error) {
	if len(key) == 0 {
		key = []byte(rand.Text())
	}
	if err := codec.CheckKey(codec.DefaultBucket, key); err != nil {
		return Pong{}, err
	}
	reply, err := c.query(ctx, codec.DefaultBucket, key, codec.QueryPing, &ReadOptions{R: One})
	if err != nil {
		return Pong{}, err
	}
	p, err := codec.ParsePong(reply)
	return Pong{Partition: ring.Partition(p.Partition), Node: c.view.Load().name(ring.NodeID(p.Node))}, err
}
