package kv

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Counting all keys of a large bucket would read the whole cluster. So each partition counts up to usageExact keys of a
// bucket, and then stops. Only the partition usageSample counts all of its keys. Hashing spreads keys evenly, so its count
// is the estimate for each partition that stopped, with a standard error of 3% at most.
//
// Keys with a hash tag are not spread evenly: those of one tag all lie in one partition. So a partition also says whether
// it has met a tag, and stands in only for those that say the same. Where such a stand-in is lacking, some of the
// partitions that stopped are asked again, and count to the end.
const (
	usageExact                 = 1000
	usageSample ring.Partition = 0

	taggedSamples = 3       // how many partitions with tags are counted; their median stands in for the others
	fewKeys       = 100_000 // those others are counted too, if they seem to have fewer keys than this together
	recountTime   = 3 * time.Second
)

// Usage is the size of one copy of a bucket.
type Usage struct {
	Keys      int64
	Bytes     int64 // of keys and values
	Estimated bool  // the bucket is large, and was sampled
	Expiring  int64 // of the keys, those with an expiry
}

// Usage returns the sizes of all buckets that have keys, by name. It reads one replica by default. An estimate is within a
// few percent, unless a large part of the bucket's keys share a few hash tags.
func (k *KV) Usage(ctx context.Context, o Options) (map[string]Usage, Coverage, error) {
	if k.cluster.Capability(codec.BrowseCapability) < 1 {
		return nil, Coverage{}, wire.Errorf(wire.NotSupported, "some members are too old to measure buckets: see ringcore cluster capabilities")
	}
	o.R = cmp.Or(o.R, 1)
	partitions := k.cluster.Ring().Q()
	counts, cover, err := k.countKeys(ctx, nil, o)
	if err != nil {
		return nil, cover, err
	}
	k.recount(ctx, counts, partitions, o)
	all := make(map[string]Usage, len(counts))
	for bucket, c := range counts {
		all[bucket] = c.sum()
	}
	return all, cover, nil
}

// countKeys asks the partitions for their counts, by bucket.
func (k *KV) countKeys(ctx context.Context, q usageQuery, o Options) (map[string]bucketCounts, Coverage, error) {
	counts := make(map[string]bucketCounts)
	cover, err := k.cover(ctx, q.encode(), o, func(p ring.Partition, _ ring.NodeID, it *wire.Item) error {
		bucket, _, keyErr := codec.SplitRecordKey(it.Key)
		u, err := codec.ParseUsage(it.Value)
		if counts[string(bucket)] == nil {
			counts[string(bucket)] = make(bucketCounts)
		}
		counts[string(bucket)][p] = u
		return cmp.Or(keyErr, err)
	})
	return counts, cover, err
}

// recount completes those counts for which no other can stand in. The first pass gets the samples, and the second the
// rest, if that is little. A count that cannot be completed soon, or is an older release's, stays an estimate.
func (k *KV) recount(ctx context.Context, counts map[string]bucketCounts, partitions int, o Options) {
	ctx, cancel := context.WithTimeout(ctx, recountTime)
	defer cancel()
	for range 2 {
		var q usageQuery
		for bucket, c := range counts {
			for _, p := range c.toRecount() {
				q = append(q, bucketPart{bucket, p})
			}
		}
		if len(q) == 0 {
			return
		}
		again, _, err := k.countKeys(ctx, q, o)
		if k.cluster.Ring().Q() != partitions { // the counts may be of different rings
			return
		}
		for _, part := range q {
			if u, ok := again[part.bucket][part.partition]; ok {
				counts[part.bucket][part.partition] = u
			}
		}
		if err != nil {
			return
		}
	}
}

// bucketCounts is what each partition has counted of one bucket.
type bucketCounts map[ring.Partition]codec.Usage

// alike looks at the large partitions with tags, or at those without. It returns those that have stopped counting, and the
// sorted counts of the others.
func (c bucketCounts) alike(tagged bool) (stopped []ring.Partition, samples []int64) {
	for _, p := range slices.Sorted(maps.Keys(c)) {
		switch u := c[p]; {
		case u.Tagged != tagged:
		case u.Partial:
			stopped = append(stopped, p)
		case u.Keys > usageExact:
			samples = append(samples, u.Keys)
		}
	}
	slices.Sort(samples)
	return stopped, samples
}

// typical returns the median of sorted samples, which one large tag does not move.
func typical(samples []int64) int64 {
	if len(samples) == 0 {
		return usageExact
	}
	return samples[(len(samples)-1)/2]
}

// toRecount returns the partitions that should count to the end.
func (c bucketCounts) toRecount() []ring.Partition {
	tagged, samples := c.alike(true)
	switch lacking := taggedSamples - len(samples); {
	case lacking > 0:
		tagged = tagged[:min(lacking, len(tagged))]
	case typical(samples)*int64(len(tagged)) > fewKeys:
		tagged = nil
	}
	plain, samples := c.alike(false)
	if len(plain) > 0 && len(samples) == 0 {
		return append(tagged, plain[0])
	}
	return tagged
}

// sum adds up the partitions, with an estimate for those that have stopped counting.
func (c bucketCounts) sum() (total Usage) {
	for _, u := range c {
		total.Keys += u.Keys
		total.Bytes += u.Bytes
		total.Expiring += u.Expiring
		total.Estimated = total.Estimated || u.Partial
	}
	if !total.Estimated {
		return total
	}
	var uncounted int64
	for _, tagged := range []bool{false, true} {
		stopped, samples := c.alike(tagged)
		if len(samples) == 0 { // as when each partition has tags, but only behind its first keys
			_, samples = c.alike(!tagged)
		}
		uncounted += int64(len(stopped)) * (typical(samples) - usageExact)
	}
	// Scaling the bytes of all partitions keeps one large value in the sample from counting many times.
	total.Bytes += uncounted * (total.Bytes / total.Keys)
	total.Expiring += uncounted * total.Expiring / total.Keys
	total.Keys += uncounted
	return total
}
