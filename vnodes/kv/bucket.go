package kv

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Entry is one item of a listing. Its slices are valid only during the call to emit.
type Entry struct {
	Partition ring.Partition
	Node      ring.NodeID // the node that answered for the partition
	Key       []byte
	Value     []byte // set by Values only
}

// Coverage reports whether a listing is complete.
type Coverage struct {
	Complete bool
	Missing  []ring.Partition // partitions that could not be reached; never nil
}

// Keys calls emit for every key of a bucket, serially and in key order within each partition. It stops at
// the first error of emit and returns it. On timeout the error has the code deadline, and the Coverage
// lists the missing partitions.
func (k *KV) Keys(ctx context.Context, bucket string, o Options, emit func(*Entry) error) (Coverage, error) {
	return k.list(ctx, &codec.Cover{Op: codec.CoverKeys, Bucket: bucket}, o, emit)
}

// Values is like Keys, with the values. A key with siblings is emitted once for each, newest first.
func (k *KV) Values(ctx context.Context, bucket string, o Options, emit func(*Entry) error) (Coverage, error) {
	return k.list(ctx, &codec.Cover{Op: codec.CoverValues, Bucket: bucket}, o, emit)
}

func (k *KV) list(ctx context.Context, c *codec.Cover, o Options, emit func(*Entry) error) (Coverage, error) {
	if err := codec.CheckBucket(c.Bucket); err != nil {
		return Coverage{}, err
	}
	return k.cover(ctx, codec.AppendCover(nil, c), o, func(p ring.Partition, node ring.NodeID, it *wire.Item) error {
		e := &Entry{Partition: p, Node: node, Key: it.Key}
		switch {
		case it.Deleted:
			return nil
		case c.Op == codec.CoverKeys:
			return emit(e)
		}
		return kvcall.EachValue(it.Value, func(value []byte) error {
			e.Value = value
			return emit(e)
		})
	})
}

// cover runs a coverage query within o's timeout.
func (k *KV) cover(ctx context.Context, body []byte, o Options, emit func(ring.Partition, ring.NodeID, *wire.Item) error) (Coverage, error) {
	ctx, cancel := o.bound(ctx, defaultCoverTimeout)
	defer cancel()
	complete, missing, err := k.cluster.Cover(ctx, codec.Service, body, o.R, emit)
	if missing == nil {
		missing = []ring.Partition{}
	}
	if err == nil && !complete && ctx.Err() != nil { // a timeout, not necessarily a node failure
		err = wire.Errorf(wire.Deadline, "%d partitions were not listed to their end in time", len(missing))
	}
	return Coverage{Complete: complete && err == nil, Missing: missing}, err
}

// Cleared is the result of a Clear.
type Cleared struct {
	Coverage          // of the key listing; Complete also requires that every delete succeeded
	Deleted  int      // number of keys deleted
	Failed   int      // keys that could not be deleted
	Keys     [][]byte // the first few keys that failed
	Err      error    // why the first of them failed
}

// Clear lists the keys of a bucket and deletes each blindly, with all its siblings. It skips and reports
// what it cannot reach.
func (k *KV) Clear(ctx context.Context, bucket string, o Options) (Cleared, error) {
	if role := k.cluster.Ring().Policy.Role; role == ring.Standby || role == ring.Demoting { // else each key would fail
		return Cleared{}, wire.Errorf(wire.Refused, "%s", wire.ReadOnly)
	}
	ctx, cancel := o.bound(ctx, defaultCoverTimeout)
	defer cancel()
	one := Options{W: o.W, PW: o.PW, Sloppy: o.Sloppy, Strict: o.Strict, Timeout: k.call.Timeout()}
	body := kvcall.Encode(&codec.Command{Op: codec.OpDelete})
	x := kvcall.Clearer{Delete: func(keys [][]byte, done func(int, error)) {
		call := func(i int) (wire.Call, error) { return one.request().Command(bucket, keys[i], body), nil }
		together(ctx, &one, k.cluster.Commands, len(keys), call, func(i int, _ []byte, err error) { done(i, err) })
	}}
	cover, err := k.Keys(ctx, bucket, o, func(e *Entry) error {
		x.Add(e.Key)
		return ctx.Err()
	})
	x.Flush()
	cover.Complete = cover.Complete && x.Failed == 0
	return Cleared{Coverage: cover, Deleted: x.Deleted, Failed: x.Failed, Keys: x.Keys, Err: x.Err}, err
}
