package kv

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	defaultPageKeys = 1000
	maxPageKeys     = 10_000
)

// PageQuery selects a range of a bucket's keys.
type PageQuery struct {
	Prefix []byte
	From   []byte // the lowest key wanted: Page.Next of the previous page
	Limit  int    // at most 10,000; 1,000 if zero
}

// Page is a part of a bucket's keys, in byte order.
type Page struct {
	Coverage
	Entries []Entry // without values
	Next    []byte  // the first key of the next page; nil on the last
}

// Page lists keys by prefix. Its cost depends on the limit and the number of partitions, not on the size
// of the bucket. A key that exists throughout is on exactly one page, if all pages are complete.
func (k *KV) Page(ctx context.Context, bucket string, q PageQuery, o Options) (Page, error) {
	limit := cmp.Or(q.Limit, defaultPageKeys)
	if limit < 1 || limit > maxPageKeys {
		return Page{}, wire.Errorf(wire.BadRequest, "limit is %d: it can be 1 to %d", limit, maxPageKeys)
	}
	if err := codec.CheckBucket(bucket); err != nil {
		return Page{}, err
	}
	ctx, cancel := o.bound(ctx, defaultCoverTimeout)
	defer cancel()
	// Hashing spreads keys evenly, so with this margin one round nearly always fills the page.
	each := uint32(2*limit/k.cluster.Ring().Q() + 8)
	query := codec.PageQuery{Bucket: bucket, Prefix: q.Prefix, From: q.From, Limit: each}
	found := lowestKeys{keep: limit + 1, grow: memory.AccountOf(ctx).Grow}
	missing := []ring.Partition{}
	for more := true; more; more = query.From != nil && len(found.entries) <= limit {
		stop, lacks, err := k.pageRound(ctx, &query, o, &found)
		if err != nil {
			return Page{}, err
		}
		found.trim(stop)
		query.From = stop
		query.Limit = max(query.Limit, uint32(min(2*limit/max(found.partitions(), 1)+8, limit+1))) // a {tag} puts keys into few partitions
		missing = append(missing, lacks...)
	}
	slices.Sort(missing)
	page := Page{Coverage: Coverage{Complete: len(missing) == 0, Missing: slices.Compact(missing)}, Entries: found.entries}
	if len(page.Entries) > limit {
		page.Entries = found.entries[:limit]
		page.Next = found.entries[limit].Key
	}
	return page, nil
}

// pageRound adds some keys of each partition to found. Only those below stop have been read from all
// replicas; stop is nil if none had more.
func (k *KV) pageRound(ctx context.Context, q *codec.PageQuery, o Options, found *lowestKeys) (stop []byte, missing []ring.Partition, err error) {
	if k.cluster.Capability(codec.BrowseCapability) < 1 { // older members can only list a whole bucket
		cover, err := k.Keys(ctx, q.Bucket, o, func(e *Entry) error {
			if !bytes.HasPrefix(e.Key, q.Prefix) || bytes.Compare(e.Key, q.From) < 0 {
				return nil
			}
			return found.add(*e)
		})
		return nil, cover.Missing, err
	}
	cover, err := k.cover(ctx, codec.AppendPageQuery(nil, q), o, func(p ring.Partition, node ring.NodeID, it *wire.Item) error {
		key, isKey := bytes.CutPrefix(it.Key, []byte{codec.PageKey})
		switch {
		case it.Deleted:
		case isKey:
			return found.add(Entry{Partition: p, Node: node, Key: key})
		case stop == nil || bytes.Compare(it.Value, stop) < 0:
			stop = bytes.Clone(it.Value)
		}
		return nil
	})
	return stop, cover.Missing, err
}

// lowestKeys keeps the lowest keys that it is given, in bounded memory.
type lowestKeys struct {
	keep    int
	entries []Entry
	grow    func(bytes int) error // charges the request's memory budget
	spare   int                   // bytes charged for keys that were dropped since
}

func (l *lowestKeys) add(e Entry) error {
	e.Key = bytes.Clone(e.Key)
	l.entries = append(l.entries, e)
	if len(l.entries) > 2*l.keep {
		l.trim(nil)
	}
	reused := min(l.spare, len(e.Key))
	l.spare -= reused
	return l.grow(len(e.Key) - reused)
}

// partitions counts the partitions of the entries.
func (l *lowestKeys) partitions() int {
	seen := make(map[ring.Partition]bool)
	for _, e := range l.entries {
		seen[e.Partition] = true
	}
	return len(seen)
}

// trim sorts the entries. It drops the surplus and, unless stop is nil, all from stop on.
func (l *lowestKeys) trim(stop []byte) {
	slices.SortFunc(l.entries, func(a, b Entry) int { return bytes.Compare(a.Key, b.Key) })
	n := len(l.entries)
	for n > l.keep || n > 0 && stop != nil && bytes.Compare(l.entries[n-1].Key, stop) >= 0 {
		n--
		l.spare += len(l.entries[n].Key)
	}
	l.entries = slices.Delete(l.entries, n, len(l.entries))
}

// coverPage answers a codec.CoverPage.
func (v vnode) coverPage(tx reader, req []byte, emit func(vnodes.Item) error) error {
	q, err := codec.ParsePageQuery(req)
	if err != nil {
		return err
	}
	if bytes.Compare(q.From, q.Prefix) < 0 {
		q.From = q.Prefix
	}
	prefix := codec.RecordKey(q.Bucket, q.Prefix)
	now := unixMS(tx.Now())
	tx.Ascend(codec.RecordKey(q.Bucket, q.From), func(record []byte, r vnodes.Record) bool {
		if !bytes.HasPrefix(record, prefix) {
			return false
		}
		key := record[len(prefix)-len(q.Prefix):]
		if q.Limit == 0 {
			err = emit(vnodes.Item{Key: []byte{codec.PageStop}, Value: key})
			return false
		}
		it := vnodes.Item{Key: append([]byte{codec.PageKey}, key...), Stamp: r.Stamp}
		s := stored(&r)
		if it.Value, it.Deleted, err = codec.ListStored(codec.CoverKeys, &s, now); err == nil {
			err = emit(it)
		}
		if !it.Deleted {
			q.Limit--
		}
		return err == nil
	})
	return cmp.Or(err, tx.Err())
}
