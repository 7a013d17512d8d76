package kv

import (
	"bytes"
	"cmp"
	"context"
	"math"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kvcall"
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
	return k.watchers.Open(ctx, cluster, bucket, prefix, from)
}

// awaiter is a Cluster that can wait for the reply of a query to change; see feed.Cluster.
type awaiter interface {
	Await(ctx context.Context, service string, call wire.Call, done func([]byte, error))
}

// feedWork bounds the records that one request of a watcher reads, since writes may wait for it.
type feedWork struct{ records, bytes int }

func (w *feedWork) add(bytes int) { w.records, w.bytes = w.records+1, w.bytes+bytes }
func (w *feedWork) spent() bool   { return w.records >= 512 || w.bytes >= 1<<20 }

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
	head, ok, err := loadFeedHead(tx, tx.Record)
	if err != nil {
		return nil, err
	}
	*v.unwatched = unwatched{}
	f := &feedWriter{head, tx}
	switch {
	case !ok:
		f.FeedHead = codec.FeedHead{ID: tx.NewStamp(wire.Stamp{}).Time, Due: math.MaxUint64, Scan: codec.RecordKey(tx.Bucket(), nil)}
		err = f.renew()
	case feedDue(tx, &head):
		err = f.expire()
	}
	return codec.AppendFeedPage(nil, &codec.FeedPage{ID: f.ID, Next: f.Next}), err
}

func (f *feedWriter) renew() error {
	f.Until = unixMS(f.tx.Now().Add(feedLifetime))
	f.Renewals++
	return f.save()
}

// readFeed serves QueryFeed.
func (v vnode) readFeed(tx reader, body []byte) ([]byte, error) {
	q, err := codec.ParseFeedQuery(body)
	if err := cmp.Or(err, v.checkFeed(tx)); err != nil {
		return nil, err
	}
	head, ok, err := loadFeedHead(tx, tx.Record)
	if err != nil {
		return nil, err
	}
	if !ok || q.From > head.Next {
		return nil, codec.ErrPositionGone
	}
	page := codec.FeedPage{ID: head.ID, Next: q.From, Due: feedDue(tx, &head)}
	for work := (feedWork{}); page.Next < head.Next && !work.spent(); page.Next++ {
		e, encoded, err := loadFeedEntry(tx, page.Next)
		if err != nil {
			return nil, err
		}
		if work.add(len(encoded)); !bytes.HasPrefix(e.Key, q.Prefix) {
			continue
		}
		if uint64(len(page.Entries)+len(encoded)) > q.Limit {
			break
		}
		page.Entries = append(page.Entries, encoded...)
	}
	page.More = page.Next < head.Next
	return codec.AppendFeedPage(nil, &page), nil
}

func loadFeedEntry(tx reader, seq uint64) (e codec.FeedEntry, encoded []byte, err error) {
	if encoded, err = getPrivate(tx, codec.FeedEntryKey(tx.Bucket(), seq)); err != nil {
		return e, nil, err
	}
	e, _, ok := codec.CutFeedEntry(encoded)
	if !ok || int64(e.Time) < tx.Now().Add(-feedRetention).UnixMicro() {
		return e, nil, codec.ErrPositionGone
	}
	return e, encoded, nil
}
