package kv

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	feedRetention = time.Hour
	feedRenewal   = 5 * time.Minute
	feedLifetime  = feedRetention + 2*feedRenewal // after a renewal
	maxFeedBatch  = 4 << 20                       // a larger command has no room in its frame for copies of its values
	maxUnwatched  = 32                            // buckets that a vnode remembers to have no feed
)

// writesSize bounds the bytes that writes take in a log entry. In a watched bucket each also adds a feed
// entry, counted without its value, and may set one timer and delete another.
func writesSize(bucket string, writes []codec.Write) (size int) {
	const overhead = 320
	for i := range writes {
		size += 4*len(bucket) + 3*len(writes[i].Key) + len(writes[i].Value) + overhead
	}
	return size
}

// unwatched caches the buckets that have no feed, which saves their writes a lookup. Only commands use it.
type unwatched struct {
	epoch   ring.Epoch // a change of the ring can bring records that this vnode has not written
	buckets []string
}

func (u *unwatched) has(epoch ring.Epoch, bucket string) bool {
	if u.epoch != epoch {
		*u = unwatched{epoch: epoch}
	}
	return slices.Contains(u.buckets, bucket)
}

func (u *unwatched) add(bucket string) {
	if len(u.buckets) == maxUnwatched {
		u.buckets = u.buckets[1:]
	}
	u.buckets = append(u.buckets, strings.Clone(bucket))
}

// feedWriter changes the feed of a command's bucket.
type feedWriter struct {
	codec.FeedHead
	tx records
}

// exactBucket reports whether all writes to bucket pass one vnode of each partition.
func (v vnode) exactBucket(bucket string) bool {
	return v.ring != nil && (v.ring().N == 1 || v.ring().Exact(bucket))
}

// watched reports whether the bucket of a command has a feed. The write reports an error of the lookup.
func (v vnode) watched(tx reader) bool {
	if v.ring == nil || v.unwatched.has(v.ring().Epoch, tx.Bucket()) {
		return false
	}
	_, ok, _ := loadFeedHead(tx, tx.Record)
	return ok
}

// feedFor returns the feed that must record a write of tx; nil if there is none. A quorum write cannot be
// recorded, so it ends the feed.
func (v vnode) feedFor(tx records) (*feedWriter, error) {
	bucket := tx.Bucket()
	if v.ring == nil || v.unwatched.has(v.ring().Epoch, bucket) {
		return nil, nil
	}
	head, ok, err := loadFeedHead(tx, tx.Held)
	switch {
	case err != nil:
	case !ok:
		v.unwatched.add(bucket)
	case !tx.Exact() || !v.exactBucket(bucket):
		tx.Delete(codec.FeedHeadKey(bucket))
	default:
		return continueFeed(tx, head, v.eraOfChanges(tx, &head))
	}
	return nil, err
}

// loadFeedHead reads the head of the call's bucket with get; false if the bucket has no feed.
func loadFeedHead(tx reader, get func([]byte) (vnodes.Record, bool)) (codec.FeedHead, bool, error) {
	r, ok := get(codec.FeedHeadKey(tx.Bucket()))
	if !ok || r.Deleted() {
		return codec.FeedHead{}, false, tx.Err()
	}
	head, err := codec.ParseFeedHead(r.Value)
	return head, err == nil && !tx.Passed(codec.ExpiryTime(head.Until)), err
}

// write stores c under a record key, and records the change.
func (f *feedWriter) write(key []byte, c change) error {
	var old codec.Result
	// Without timers, the entry of a set does not depend on what it replaces.
	if hasTimers := f.Due != math.MaxUint64 || len(f.Scan) > 0; hasTimers || c.deleted || c.event != "set" {
		var err error
		if old, err = f.replacing(key); err != nil {
			return err
		}
	}
	c.store(f.tx, key)
	next, _ := f.tx.Record(key)
	return f.record(key, &old, &next, c)
}

// record adds the change of a key from old to next, and moves the key's timer.
func (f *feedWriter) record(key []byte, old *codec.Result, next *vnodes.Record, c change) error {
	s := stored(next)
	object, err := s.Object() // a value that has expired already is recorded too, and its timer fires
	now := codec.Result{State: codec.Versions, Object: object}
	before, existed := old.Newest()
	after, exists := now.Newest()
	if err = cmp.Or(f.tx.Err(), err); err != nil || !existed && !exists && !c.certain && !f.mayHideExpiry(old) {
		return err
	}
	_, name, _ := codec.SplitRecordKey(key)
	e := codec.FeedEntry{Write: codec.Write{Key: name, Deleted: !exists, Envelope: after, Event: c.event, KeptExpiry: c.keptExpiry}}
	if exists && (c.omitted || len(e.Value) > codec.MaxFeedValue) {
		e.Omitted = true
		e.Value = nil
		e.Hash = false
	}
	if existed && before.Expires != 0 {
		f.tx.Delete(codec.FeedTimerKey(f.tx.Bucket(), before.Expires, old.Stamp))
	}
	if e.Expires != 0 {
		f.setTimer(name, e.Expires, next.Stamp)
	}
	f.append(&e)
	return f.save()
}

func (f *feedWriter) append(e *codec.FeedEntry) {
	now := f.tx.Now()
	e.Seq = f.Next
	e.Time = uint64(now.UnixMicro())
	f.Next++
	f.tx.Put(codec.FeedEntryKey(f.tx.Bucket(), e.Seq), codec.AppendFeedEntry(entryEnvelope(now), e))
}

// entryEnvelope begins the value of an entry that is recorded now.
func entryEnvelope(now time.Time) []byte {
	return codec.AppendEnvelope(nil, &codec.Envelope{Expires: unixMS(now.Add(feedRetention))})
}

func (f *feedWriter) save() error {
	f.tx.Put(codec.FeedHeadKey(f.tx.Bucket()), codec.AppendFeedHead(nil, &f.FeedHead))
	return f.tx.Err()
}

var _ optional.Importer = vnode{}

// Importing records a write that no command of this vnode has made: a restored record, or one that a
// fallback took for the only replica. The host calls it before it stores r.
func (v vnode) Importing(tx *vnodes.Tx, key []byte, r vnodes.Record) error {
	bucket, _, _ := codec.SplitRecordKey(key)
	f, err := v.feedFor(inBucket{tx, string(bucket)})
	if f == nil {
		return err
	}
	old, err := f.replacing(key)
	if err != nil {
		return err
	}
	if r.Deleted() {
		return f.record(key, &old, &r, deletion)
	}
	return f.record(key, &old, &r, change{event: "set"})
}
