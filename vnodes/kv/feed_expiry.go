package kv

import (
	"bytes"
	"cmp"
	"math"
	"time"

	"github.com/ringcore/ringcore/internal/kv/feedera"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// A value expires without a write. So a feed keeps a timer record for each value with an expiry, in order
// of time, and watchers have the timers that are due turned into entries.

func (f *feedWriter) setTimer(key []byte, expires uint64, stamp vnodes.Stamp) {
	due := codec.ExpiryTime(max(expires, unixMS(f.tx.Now())))
	timer := codec.Envelope{Value: key, Expires: unixMS(due.Add(feedLifetime))}
	f.tx.Put(codec.FeedTimerKey(f.tx.Bucket(), expires, stamp), codec.AppendEnvelope(nil, &timer))
	f.Due = min(f.Due, expires)
}

// expire does a bounded part of the work on timers, and renews the feed.
func (f *feedWriter) expire() error {
	// With one replica, Ascend misses the writes that are not durable yet. The head that it sees tells which.
	seen, ok, err := loadFeedHead(f.tx, f.durable)
	if !ok || seen.ID != f.ID || seen.Renewals != f.Renewals || feedera.Of(seen.Next) != feedera.Of(f.Next) {
		return err // the watcher asks again
	}
	unseen := uint64(math.MaxUint64)
	for seq := seen.Next; seq < f.Next; seq++ {
		e, _, err := loadFeedEntry(f.tx, seq)
		if err != nil {
			return err
		}
		if e.Expires != 0 {
			unseen = min(unseen, e.Expires)
		}
	}
	for _, timer := range f.takeDue() {
		if err := f.fire(timer); err != nil {
			return err
		}
	}
	f.Due = min(f.Due, unseen)
	f.scan()
	return f.renew()
}

// durable returns the record under key as Ascend sees it.
func (f *feedWriter) durable(key []byte) (found vnodes.Record, ok bool) {
	f.tx.Ascend(key, func(first []byte, r vnodes.Record) bool {
		if ok = bytes.Equal(first, key); ok {
			found = vnodes.Record{Flags: r.Flags, Value: bytes.Clone(r.Value)}
		}
		return false
	})
	return found, ok
}

// takeDue returns the record keys of the first timers that are due, and advances f.Due to the next.
func (f *feedWriter) takeDue() (timers [][]byte) {
	var work feedWork
	bucket := f.tx.Bucket()
	from := f.Due
	f.Due = math.MaxUint64
	f.tx.Ascend(codec.FeedTimerKey(bucket, from, vnodes.Stamp{}), func(key []byte, r vnodes.Record) bool {
		switch at := codec.FeedTimerExpiry(bucket, key); {
		case at == 0:
			return false
		case r.Deleted() && at == from: // not counted: the next call could not get past them
			return true
		case work.spent() || !f.tx.Passed(codec.ExpiryTime(at)):
			f.Due = at
			return false
		case !r.Deleted():
			timers = append(timers, bytes.Clone(key))
		}
		work.add(len(key) + len(r.Value))
		return true
	})
	return timers
}

// fire deletes a timer and records the expiry, unless the key has been written since.
func (f *feedWriter) fire(timer []byte) error {
	key, err := getPrivate(f.tx, timer)
	if key == nil {
		return err
	}
	f.tx.Delete(timer)
	r, ok := f.tx.Record(codec.RecordKey(f.tx.Bucket(), key)) // whether or not it is locked
	now, err := result(f.tx, &r, ok)
	if err == nil && !now.Exists() && now.Stamp.Compare(codec.FeedTimerStamp(timer)) <= 0 {
		f.append(&codec.FeedEntry{Write: codec.Write{Key: key, Deleted: true, Event: "expired"}})
	}
	return err
}

// replacing reads a key that is about to be written. If its value has expired and no watcher has asked
// since, it records that first, and returns no record.
func (f *feedWriter) replacing(key []byte) (codec.Result, error) {
	r, ok := f.tx.Record(key)
	old, err := result(f.tx, &r, ok)
	if err != nil || !ok || r.Deleted() || old.Exists() {
		return old, err
	}
	s := stored(&r)
	object, err := s.Object()
	expired, _ := (&codec.Result{State: codec.Versions, Object: object}).Newest()
	return codec.Result{}, cmp.Or(err, f.fire(codec.FeedTimerKey(f.tx.Bucket(), expired.Expires, r.Stamp)), f.save())
}

// mayHideExpiry reports whether the tombstone old may have a timer. The host replaces a value by a
// tombstone some minutes after it has expired, and its timer cannot be found by that.
func (f *feedWriter) mayHideExpiry(old *codec.Result) bool {
	return old.Stamp != vnodes.Stamp{} && f.Due < unixMS(f.tx.Now().Add(-time.Minute))
}

// startMS returns when the feed began. Its ID is a time of stamps, which may have a lead.
func (f *feedWriter) startMS() uint64 {
	start := f.ID >> 16
	stamps := f.tx.NewStamp(vnodes.Stamp{}).Time >> 16
	now := unixMS(f.tx.Now())
	if stamps <= now+uint64(maxContextAhead.Milliseconds()) {
		return start
	}
	return start - min(start, stamps-now)
}

// scan sets timers for the next values that are older than the feed.
func (f *feedWriter) scan() {
	if len(f.Scan) == 0 {
		return
	}
	var work feedWork
	prefix := codec.RecordKey(f.tx.Bucket(), nil)
	from := f.Scan
	startMS := f.startMS()
	f.Scan = nil
	f.tx.Ascend(from, func(key []byte, r vnodes.Record) bool {
		switch s := stored(&r); {
		case !bytes.HasPrefix(key, prefix):
			return false
		case work.spent():
			f.Scan = bytes.Clone(key)
			return false
		case r.Stamp.Time < f.ID && s.Expires() > startMS:
			f.setTimer(key[len(prefix):], s.Expires(), r.Stamp)
		}
		work.add(len(key) + len(r.Value))
		return true
	})
}
