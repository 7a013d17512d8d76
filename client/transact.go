package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// Tx reads and writes keys within [Client.Transact], with the methods Get, Put, PutTTL and Delete. See [txn.Tx].
type Tx = txn.Tx

// Transact runs fn as a strictly serializable transaction on any keys of exact (strongly consistent) buckets. If fn returns
// nil, all its writes take effect at once. Otherwise none does, and Transact returns fn's error.
//
// If a key that fn has read changes before the commit, fn runs again. So fn should have no side effects, and must not rely
// on what an earlier run has read: only the last run is sure to have seen consistent values. Retries end with ctx, or after
// Config.Timeout if ctx has no deadline. After ErrMaybe or ErrQuorum it is unknown whether the transaction has committed,
// but it never takes effect in part.
//
// A transaction that writes needs the write role in all its buckets. It is cheapest if all its keys are in one partition.
// For that, keep them in one bucket and give them the same hash tag, as in "{anna}.cart" and "{anna}.orders".
func (c *Client) Transact(ctx context.Context, fn func(tx *Tx) error) error {
	ctx, cancel := kvcall.Bound(ctx, 0, c.timeout())
	defer cancel()
	coordinator := txn.Coordinator{
		Ring:     func() *ring.Ring { return c.view.Load().ring },
		Commands: c.sender(wire.OpCommand),
		Queries:  c.sender(wire.OpQuery),
		Go:       func(f func()) { c.goroutines.Go(f) },
	}
	return c.explainOld(coordinator.Transact(ctx, fn))
}

// sender returns a function that sends calls to the key/value service concurrently.
func (c *Client) sender(op wire.Op) func(context.Context, []wire.Call, func(int, []byte, error)) {
	return func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
		ask := func(it *item) error {
			it.request = request{op: op, service: kvService, call: calls[it.i], safe: op == wire.OpQuery}
			return nil
		}
		c.batch(ctx, len(calls), 0, ask, func(it *item, reply []byte, err error) { each(it.i, reply, err) })
	}
}

// Increment atomically adds the amount by to the value of a key in an exact (strongly consistent) bucket, and returns
// the new value. The value is a decimal number, as for Redis' INCRBY, and a missing key counts as 0. If the stored
// value is not such a number, or the sum overflows, Increment returns ErrBadRequest. o.Expires applies only if the key
// has no expiry yet.
func (c *Client) Increment(ctx context.Context, bucket string, key []byte, by int64, o WriteOptions) (int64, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return 0, err
	}
	if o.cond() != 0 {
		return 0, wire.Errorf(wire.BadRequest, "Increment takes no conditions: use Transact")
	}
	replies, err := c.run(ctx, bucket, key, txn.Increment(key, by, o.Expires), &o)
	if err != nil {
		return 0, err
	}
	return replies[0].Int, nil
}

// run executes p in the partition of key.
func (c *Client) run(ctx context.Context, bucket string, key []byte, p codec.Program, o *WriteOptions) ([]codec.Reply, error) {
	r := writeRequest(bucket, key, p.Command(), o)
	reply, err := c.do(ctx, &r, o.Timeout)
	if err != nil {
		return nil, c.explainOld(err)
	}
	return p.ParseReplies(reply)
}

// explainOld adds the likely cause to the error of a node that could not parse a program.
func (c *Client) explainOld(err error) error {
	if errors.Is(err, ErrBadRequest) && !c.view.Load().upgraded {
		return fmt.Errorf("%w (some members may be too old for this request: see ringcore cluster capabilities)", err)
	}
	return err
}
