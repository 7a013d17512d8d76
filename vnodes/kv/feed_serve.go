package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
)

// Watch follows the changes of the keys with a prefix in an exact bucket. It begins after the position
// from, or now if that is empty. ctx applies only to this call. The watchers of a KV share their requests.
func (k *KV) Watch(ctx context.Context, bucket string, prefix []byte, from feed.Position) (*feed.Watcher, error) {
	if err := k.call.CheckPrograms(bucket); err != nil {
		return nil, err
	}
	c := k.call.Coordinator(kvcall.Options{})
	cluster := feed.Cluster{Ring: c.Ring(), Commands: c.Commands, Queries: c.Queries}
	if node, ok := k.cluster.(awaiter); ok {
		cluster.Await = func(ctx context.Context, call wire.Call, done func([]byte, error)) {
			node.Await(ctx, codec.Service, call, done)
		}
	}
	if node, ok := k.cluster.(closable); ok {
		cluster.Closed = node.Closed()
	}
	return k.watchers.Open(ctx, cluster, bucket, prefix, from)
}

// awaiter is a Cluster that can wait for the reply of a query to change; see feed.Cluster.
type awaiter interface {
	Await(ctx context.Context, service string, call wire.Call, done func([]byte, error))
}

// closable is a Cluster that ends its watchers when it stops.
type closable interface{ Closed() <-chan struct{} }

// feedWork bounds the records that one request of a watcher reads, since writes may wait for it.
type feedWork struct{ records, bytes int }

func (w *feedWork) add(bytes int) {
	w.records++
	w.bytes += bytes
}

func (w *feedWork) spent() bool { return w.records >= 512 || w.bytes >= 1<<20 }

// checkFeed reports why the call cannot use a feed.
func (v vnode) checkFeed(tx reader) error {
	switch err := codec.CheckBucket(tx.Bucket()); {
	case err != nil:
		return err
	case !v.exactBucket(tx.Bucket()):
		return caller.ErrQuorumBucket(tx.Bucket())
	case !tx.Exact():
		return wire.Errorf(wire.Unavailable, "only the partition's leader serves its change feed")
	}
	return checkHashFormat(tx) // an older version would not record its writes
}

// feedDue reports whether renewFeed has work to do. Passed wakes a waiting watcher when it has.
func feedDue(tx reader, h *codec.FeedHead) bool {
	return len(h.Scan) > 0 || tx.Passed(codec.ExpiryTime(h.Due)) ||
		tx.Passed(codec.ExpiryTime(h.Until).Add(feedRenewal-feedLifetime))
}

// renewFeed serves OpFeed.
func (v vnode) renewFeed(tx records) ([]byte, error) {
	if err := v.checkFeed(tx); err != nil {
		return nil, err
	}
	if reply := v.otherRing(tx); reply != nil {
		return reply, nil
	}
	head, ok, err := loadFeedHead(tx, tx.Record)
	if err != nil {
		return nil, err
	}
	*v.unwatched = unwatched{}
	var f *feedWriter
	if ok {
		f, err = v.tendFeed(tx, head)
	} else {
		f = &feedWriter{codec.FeedHead{ID: tx.NewStamp(wire.Stamp{}).Time, Due: math.MaxUint64, Scan: codec.RecordKey(tx.Bucket(), nil)}, tx}
		err = f.renew()
	}
	return codec.AppendFeedPage(nil, &codec.FeedPage{ID: v.feedID(tx, &f.FeedHead), Next: f.Next}), err
}

// tendFeed is renewFeed for a feed that exists. After a forced change it jumps at once, since a new watcher begins at the
// highest number that its pool has seen, which may be a lost one.
func (v vnode) tendFeed(tx records, head codec.FeedHead) (*feedWriter, error) {
	era := v.forcedEra()
	if tx.Passed(codec.ExpiryTime(head.Due)) { // an expiry is a change
		era = v.eraOfChanges(tx, &head)
	}
	f, err := continueFeed(tx, head, era)
	if err == nil && feedDue(tx, &head) {
		err = f.expire()
	}
	return f, err
}

func (f *feedWriter) renew() error {
	f.Until = unixMS(f.tx.Now().Add(feedLifetime))
	f.Renewals++
	return f.save()
}

// otherRing returns the reply to a watcher that has another number of partitions; nil if it has not.
func (v vnode) otherRing(tx reader) []byte {
	if q, named := v.ring().Q(), codec.FeedRouteSize(tx.Key()); named != 0 && named != q {
		return codec.AppendFeedPage(nil, &codec.FeedPage{Next: uint64(q)})
	}
	return nil
}

// feedID returns the id that the caller is told. An older watcher would go on with too few partitions after a
// resize, so its id changes then, which it reports as position_gone.
func (v vnode) feedID(tx reader, h *codec.FeedHead) uint64 {
	if codec.FeedRouteSize(tx.Key()) == 0 {
		return h.ID + uint64(v.ring().Resized())
	}
	return h.ID
}

// queryFeed serves QueryFeed and QueryFeedSeek.
func (v vnode) queryFeed(tx reader, body []byte) ([]byte, error) {
	if err := v.checkFeed(tx); err != nil {
		return nil, err
	}
	if reply := v.otherRing(tx); reply != nil {
		return reply, nil
	}
	head, ok, err := loadFeedHead(tx, tx.Record)
	if !ok {
		return nil, cmp.Or(err, codec.ErrPositionGone)
	}
	fill := v.readFeed
	page := codec.FeedPage{ID: v.feedID(tx, &head), Due: feedDue(tx, &head)}
	if codec.QueryFeedSeek.Is(body) {
		fill = v.seekFeed
	}
	if err := fill(tx, body, head.Next, &page); err != nil {
		return nil, err
	}
	if page.Next > head.Next {
		return nil, codec.ErrPositionGone
	}
	page.More = page.Next < head.Next
	return codec.AppendFeedPage(nil, &page), nil
}

// readFeed answers a FeedQuery from the entries before end. page.Next never rests on a number that a resize has given
// to another partition, so a query that begins at a missing entry is too late.
func (v vnode) readFeed(tx reader, body []byte, end uint64, page *codec.FeedPage) error {
	q, err := codec.ParseFeedQuery(body)
	if err != nil {
		return err
	}
	var work feedWork
	for page.Next = q.From; page.Next < end; {
		e, encoded, err := loadFeedEntry(tx, page.Next)
		missing := errors.Is(err, codec.ErrPositionGone)
		if missing {
			to, jumps := loadFeedJump(tx, page.Next)
			if jumps && page.Next > q.From { // the entries of a page are of one era
				break
			}
			if jumps {
				page.Next = to
				continue
			}
		}
		if missing && page.Next > q.From && v.ring().Resized() != 0 {
			if next := nextFeedEntry(tx, page.Next, end); next > page.Next {
				page.Next = next
				continue
			}
		}
		if err != nil || work.spent() {
			return err
		}
		work.add(len(encoded))
		if bytes.HasPrefix(e.Key, q.Prefix) {
			if uint64(len(page.Entries)+len(encoded)) > q.Limit {
				break
			}
			page.Entries = append(page.Entries, encoded...)
		}
		page.Next++
	}
	return tx.Err()
}

// seekFeed answers a FeedSeek. Once entries from after that ring may have expired, it cannot tell a gap from
// the entries of another partition.
func (v vnode) seekFeed(tx reader, body []byte, end uint64, page *codec.FeedPage) error {
	s, err := codec.ParseFeedSeek(body)
	page.Next = s.From
	if err != nil || s.From >= end {
		return err
	}
	if !slices.ContainsFunc(v.ring().Policy.Resizes, func(r ring.Resize) bool {
		return r.From == s.Partitions && tx.Now().Sub(time.UnixMilli(r.Time)) < feedRetention
	}) {
		return codec.ErrPositionGone
	}
	page.Next = nextFeedEntry(tx, s.From, end)
	return tx.Err()
}

// nextFeedEntry returns the first number from seq on that has a record, expired or not; end if none has.
func nextFeedEntry(tx reader, seq, end uint64) uint64 {
	tx.Ascend(codec.FeedEntryKey(tx.Bucket(), seq), func(key []byte, _ vnodes.Record) bool {
		if found, ok := codec.FeedEntrySeq(tx.Bucket(), key); ok {
			end = min(end, found)
		}
		return false
	})
	return end
}

func loadFeedEntry(tx reader, seq uint64) (e codec.FeedEntry, encoded []byte, err error) {
	if encoded, err = getPrivate(tx, codec.FeedEntryKey(tx.Bucket(), seq)); err != nil {
		return e, nil, err
	}
	e, _, ok := codec.CutFeedEntry(encoded)
	if !ok || !retained(tx, e.Time) {
		return e, nil, codec.ErrPositionGone
	}
	return e, encoded, nil
}

// retained reports whether the feed still has what was recorded at a time, in microseconds.
func retained(tx reader, recorded uint64) bool {
	return int64(recorded) >= tx.Now().Add(-feedRetention).UnixMicro()
}
