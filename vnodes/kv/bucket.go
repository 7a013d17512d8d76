package kv

import (
	"bytes"
	"cmp"
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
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

// Each partition counts up to usageExact keys of a bucket. Only usageSample counts all of its own, and
// stands in for those that stopped. Hashing spreads keys evenly, so the standard error is 3% at most.
const (
	usageExact                 = 1000
	usageSample ring.Partition = 0
)

// Usage is the size of one copy of a bucket.
type Usage struct {
	Keys      int64
	Bytes     int64 // of keys and values
	Estimated bool  // the bucket is large, and was sampled
	Expiring  int64 // of the keys, those with an expiry
}

// Usage returns the sizes of all buckets that have keys, by name. It reads one replica by default.
func (k *KV) Usage(ctx context.Context, o Options) (map[string]Usage, Coverage, error) {
	if k.cluster.Capability(codec.BrowseCapability) < 1 {
		return nil, Coverage{}, wire.Errorf(wire.NotSupported, "some members are too old to measure buckets: see ringcore cluster capabilities")
	}
	o.R = cmp.Or(o.R, 1)
	sums := make(map[string]usageSum)
	cover, err := k.cover(ctx, []byte{byte(codec.CoverUsage)}, o, func(p ring.Partition, _ ring.NodeID, it *wire.Item) error {
		bucket, _, keyErr := codec.SplitRecordKey(it.Key)
		u, err := codec.ParseUsage(it.Value)
		sums[string(bucket)] = sums[string(bucket)].with(p, u)
		return cmp.Or(keyErr, err)
	})
	if err != nil {
		return nil, cover, err
	}
	all := make(map[string]Usage, len(sums))
	for bucket, s := range sums {
		if s.partial > 0 {
			// Scaling the bytes of all partitions keeps one large value in the sample from counting many times.
			uncounted := s.partial * max(s.sampleKeys-usageExact, 0)
			s.Usage = Usage{
				Keys: s.Keys + uncounted, Bytes: s.Bytes + uncounted*(s.Bytes/s.Keys), Estimated: true,
				Expiring: s.Expiring + uncounted*s.Expiring/s.Keys,
			}
		}
		all[bucket] = s.Usage
	}
	return all, cover, nil
}

// usageSum adds up the partitions of a bucket.
type usageSum struct {
	Usage
	partial    int64 // partitions that stopped counting
	sampleKeys int64
}

func (s usageSum) with(p ring.Partition, u codec.Usage) usageSum {
	s.Keys += u.Keys
	s.Bytes += u.Bytes
	s.Expiring += u.Expiring
	if u.Partial {
		s.partial++
	}
	if p == usageSample {
		s.sampleKeys = u.Keys
	}
	return s
}

// coverUsage answers a codec.CoverUsage.
func (v vnode) coverUsage(tx reader, emit func(vnodes.Item) error) error {
	for from := []byte{1}; ; { // after the empty bucket, which clients cannot use
		prefix, u, err := v.measureBucket(tx, from)
		if tx.Capability(codec.ProgramCapability) < 2 {
			u.Expiring = 0
		}
		if err == nil && u.Keys > 0 {
			err = emit(vnodes.Item{Key: prefix, Value: codec.AppendUsage(nil, u)})
		}
		if err != nil || prefix == nil {
			return err
		}
		from = bytes.Clone(prefix)
		for from[len(from)-1] == 0xff { // ends at the bucket's length, at the latest
			from = from[:len(from)-1]
		}
		from[len(from)-1]++
	}
}

// measureBucket measures the first bucket at or after from. prefix begins its record keys; nil if there is none.
func (v vnode) measureBucket(tx reader, from []byte) (prefix []byte, u codec.Usage, err error) {
	now := unixMS(tx.Now())
	tx.Ascend(from, func(record []byte, r vnodes.Record) bool {
		var key []byte
		if _, key, err = codec.SplitRecordKey(record); err != nil || !bytes.HasPrefix(record, prefix) {
			return false
		}
		if prefix == nil {
			prefix = bytes.Clone(record[:len(record)-len(key)])
		}
		u.Partial = u.Keys == usageExact && v.partition != usageSample
		if u.Partial {
			return false
		}
		err = countRecord(&u, key, stored(&r), now)
		return err == nil
	})
	return prefix, u, cmp.Or(err, tx.Err())
}

func countRecord(u *codec.Usage, key []byte, s codec.Stored, nowMS uint64) error {
	listed, deleted, err := codec.ListStored(codec.CoverValues, &s, nowMS)
	if deleted || err != nil {
		return err
	}
	values, err := codec.ListedValues(listed)
	u.Keys++
	if s.Expires() != 0 {
		u.Expiring++
	}
	u.Bytes += int64(len(key))
	for _, e := range values {
		u.Bytes += int64(len(e.Value))
	}
	return err
}
