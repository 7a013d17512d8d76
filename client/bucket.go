package client

import (
	"context"

	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Keys calls emit for every key of a bucket; see [Client.Cover].
func (c *Client) Keys(ctx context.Context, bucket string, o CoverOptions, emit func(*Item) error) (Coverage, error) {
	return c.list(ctx, codec.CoverKeys, bucket, o, func(it *Item) error {
		it.Value = nil // for a key with siblings it holds the causal context
		return emit(it)
	})
}

// Values is like Keys, but also returns the values. A key with siblings (concurrent values) is emitted once for
// each, newest first.
func (c *Client) Values(ctx context.Context, bucket string, o CoverOptions, emit func(*Item) error) (Coverage, error) {
	return c.list(ctx, codec.CoverValues, bucket, o, func(it *Item) error {
		return kvcall.EachValue(it.Value, func(value []byte) error {
			it.Value = value
			return emit(it)
		})
	})
}

func (c *Client) list(ctx context.Context, op codec.CoverOp, bucket string, o CoverOptions, emit func(*Item) error) (Coverage, error) {
	if err := codec.CheckBucket(bucket); err != nil {
		return Coverage{}, err
	}
	return c.Cover(ctx, codec.Service, codec.AppendCover(nil, &codec.Cover{Op: op, Bucket: bucket}), o, emit)
}

// Cleared is the result of a Clear.
type Cleared struct {
	Coverage          // of the key listing; Complete also requires that every delete succeeded
	Deleted  int      // number of keys deleted
	Failed   int      // keys that could not be deleted
	Keys     [][]byte // the first few keys that failed
	Err      error    // why the first of them failed
}

// Clear lists the keys of a bucket and deletes each with a quorum write. If a partition cannot be listed or a key
// cannot be deleted, Clear continues, and reports that in the result, so check Cleared.Complete. o.Timeout applies to
// each delete. The whole call runs until ctx ends, or for a minute if ctx has no deadline.
func (c *Client) Clear(ctx context.Context, bucket string, o WriteOptions) (Cleared, error) {
	each := WriteOptions{W: o.W, PW: o.PW, Sloppy: o.Sloppy, Strict: o.Strict, Timeout: o.Timeout}
	x := kvcall.Clearer{Delete: func(keys [][]byte, done func(int, error)) {
		writes := make([]Write, len(keys))
		for i, key := range keys {
			writes[i] = Write{Key: key, Delete: true}
		}
		c.writeMany(ctx, bucket, writes, &each, func(i int, _ uint64, err error) { done(i, err) })
	}}
	cover, err := c.Keys(ctx, bucket, CoverOptions{}, func(it *Item) error {
		x.Add(it.Key)
		return ctx.Err()
	})
	x.Flush()
	cover.Complete = cover.Complete && x.Failed == 0
	return Cleared{Coverage: cover, Deleted: x.Deleted, Failed: x.Failed, Keys: x.Keys, Err: x.Err}, err
}
