package codec

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// The requests of the change feed. They address the call's bucket in the partition of its key, and reply a
// FeedPage.
const (
	// OpFeed starts or renews the feed, and records the keys that have expired. It has no arguments.
	OpFeed Op = 16
	// QueryFeed reads changes. Its body is a FeedQuery.
	QueryFeed QueryOp = 10
	// QueryFeedSeek asks where a cursor of a smaller ring continues. Its body is a FeedSeek.
	QueryFeedSeek QueryOp = 11
)

// FeedRoute returns the ith of the keys by which feed requests are sent to the partitions of a ring of q. The key
// names q, because a watcher that knows too few partitions would miss changes.
func FeedRoute(q int, i int64) []byte {
	return strconv.AppendInt(append(strconv.AppendInt(nil, int64(q), 10), '/'), i, 36)
}

// FeedRouteSize returns the q of a FeedRoute; 0 for the keys of older watchers.
func FeedRouteSize(key []byte) (q int) {
	if digits, _, ok := bytes.Cut(key, []byte("/")); ok {
		q, _ = strconv.Atoi(string(digits))
	}
	return q
}

// MaxFeedValue is the size of the largest value that a feed keeps.
const MaxFeedValue = 1 << 20

// ErrPositionGone reports that a feed lacks some changes after a position.
var ErrPositionGone error = wire.Errorf(wire.PositionGone,
	"the changes after this position are not kept, or it belongs to another bucket: watch without a position, then reread the keys")

// FeedQuery asks for a partition's changes.
//
//	u8 op | uvarint from | uvarint limit | rest: prefix
type FeedQuery struct {
	From   uint64 // sequence number of the first
	Limit  uint64 // bytes; the page is empty if the first change is larger
	Prefix []byte // of the keys
}

// AppendFeedQuery appends the encoding of q to dst.
func AppendFeedQuery(dst []byte, q *FeedQuery) []byte {
	return append(appendUvarints(append(dst, byte(QueryFeed)), q.From, q.Limit), q.Prefix...)
}

// ParseFeedQuery reads a FeedQuery.
func ParseFeedQuery(b []byte) (FeedQuery, error) {
	d := decoder{rest: b}
	d.require(d.uvarint() == uint64(QueryFeed))
	q := FeedQuery{From: d.uvarint(), Limit: d.uvarint()}
	q.Prefix = d.rest
	if d.failed {
		return q, errBody("feed query", b)
	}
	return q, nil
}

// FeedSeek asks for the number of a partition's first change from From on, which is the Next of the reply.
//
//	u8 op | uvarint partitions | uvarint from
type FeedSeek struct {
	Partitions int // of the ring in which From was reached
	From       uint64
}

// AppendFeedSeek appends the encoding of s to dst.
func AppendFeedSeek(dst []byte, s FeedSeek) []byte {
	return appendUvarints(append(dst, byte(QueryFeedSeek)), uint64(s.Partitions), s.From)
}

// ParseFeedSeek reads a FeedSeek.
func ParseFeedSeek(b []byte) (FeedSeek, error) {
	d := decoder{rest: b}
	d.require(d.uvarint() == uint64(QueryFeedSeek))
	s := FeedSeek{Partitions: int(d.uvarint()), From: d.uvarint()}
	if d.failed {
		return s, errBody("feed seek", b)
	}
	return s, nil
}

// FeedEntry is one change.
//
//	uvarint seq | uvarint time | u8 omitted | write
type FeedEntry struct {
	Seq     uint64
	Time    uint64 // microseconds since 1970
	Omitted bool   // the value was too large to keep
	Write
}

// AppendFeedEntry appends the encoding of e to dst.
func AppendFeedEntry(dst []byte, e *FeedEntry) []byte {
	return AppendWrite(appendFlag(appendUvarints(dst, e.Seq, e.Time), e.Omitted), &e.Write)
}

// CutFeedEntry reads a FeedEntry from the start of b.
func CutFeedEntry(b []byte) (e FeedEntry, rest []byte, ok bool) {
	d := decoder{rest: b}
	e = FeedEntry{Seq: d.uvarint(), Time: d.uvarint(), Omitted: d.flag()}
	e.Write, rest, ok = CutWrite(d.rest)
	return e, rest, ok
}

// FeedEntryTime returns the Time of the FeedEntry at the start of b.
func FeedEntryTime(b []byte) uint64 {
	d := decoder{rest: b}
	d.uvarint()
	return d.uvarint()
}

// FeedPage is a run of a partition's changes. One with the ID 0 answers a FeedRoute of another ring: its Next is
// the number of partitions.
//
//	uvarint id | uvarint next | u8 more | u8 due | rest: entries
type FeedPage struct {
	ID      uint64 // see FeedHead
	Next    uint64 // sequence number to continue from
	More    bool   // the change numbered Next exists already
	Due     bool   // OpFeed has work to do
	Entries []byte // encoded
}

// AppendFeedPage appends the encoding of p to dst.
func AppendFeedPage(dst []byte, p *FeedPage) []byte {
	return append(appendFlag(appendFlag(appendUvarints(dst, p.ID, p.Next), p.More), p.Due), p.Entries...)
}

// ParseFeedPage reads a FeedPage.
func ParseFeedPage(b []byte) (FeedPage, error) {
	d := decoder{rest: b}
	p := FeedPage{ID: d.uvarint(), Next: d.uvarint(), More: d.flag(), Due: d.flag()}
	p.Entries = d.rest
	if d.failed {
		return p, errReply("feed page", b)
	}
	return p, nil
}

func appendUvarints(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// The records of a feed lie in the empty bucket, and their values are Envelopes that expire. Their keys
// begin with feedPrefix and the watched bucket:
//
//	'h'                        a FeedHead
//	'e' | u64 seq              a FeedEntry
//	't' | u64 expiry | stamp   a timer: the key whose value of that stamp expires then
const feedPrefix = "\x00feed"

// ErrFeedRecord reports a malformed record of a feed.
var ErrFeedRecord error = wire.Errorf(wire.Corrupt, "a record of the change feed does not parse")

func feedKey(bucket string, kind byte) []byte {
	key := append(make([]byte, 0, len(bucket)+48), feedPrefix...)
	return append(wire.AppendString(key, bucket), kind)
}

// FeedHeadKey returns the record key of a bucket's FeedHead.
func FeedHeadKey(bucket string) []byte { return feedKey(bucket, 'h') }

// FeedEntryKey returns the record key of a FeedEntry.
func FeedEntryKey(bucket string, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(feedKey(bucket, 'e'), seq)
}

// FeedEntrySeq returns the sequence number in a record key; false if that is not an entry of bucket.
func FeedEntrySeq(bucket string, record []byte) (seq uint64, ok bool) {
	rest, ok := bytes.CutPrefix(record, feedKey(bucket, 'e'))
	if !ok || len(rest) != 8 {
		return 0, false
	}
	return binary.BigEndian.Uint64(rest), true
}

// FeedTimerKey returns the record key of a timer.
func FeedTimerKey(bucket string, expires uint64, stamp wire.Stamp) []byte {
	return stamp.Append(binary.BigEndian.AppendUint64(feedKey(bucket, 't'), expires))
}

// FeedTimerExpiry returns the expiry in a record key; 0 if that is not a timer of bucket.
func FeedTimerExpiry(bucket string, record []byte) uint64 {
	if rest, ok := bytes.CutPrefix(record, feedKey(bucket, 't')); ok && len(rest) >= 8 {
		return binary.BigEndian.Uint64(rest)
	}
	return 0
}

// FeedTimerStamp returns the stamp in the record key of a timer.
func FeedTimerStamp(timer []byte) wire.Stamp {
	stamp, _ := wire.ParseStamp(timer[max(len(timer)-wire.StampSize, 0):])
	return stamp
}

// FeedBucket returns the bucket to whose feed a record key belongs; "" for other records.
func FeedBucket(record []byte) string {
	rest, ok := bytes.CutPrefix(record, []byte(feedPrefix))
	if !ok {
		return ""
	}
	bucket, _, _ := wire.CutBytes(rest)
	return string(bucket)
}

// FeedSubject returns the key that a feed's record is about; nil for a head, and for a record without a value.
func FeedSubject(record, value []byte) []byte {
	_, rest, _ := wire.CutBytes(bytes.TrimPrefix(record, []byte(feedPrefix)))
	switch e, err := ParseEnvelope(value); {
	case err != nil || len(rest) == 0:
	case rest[0] == 't':
		return e.Value
	case rest[0] == 'e':
		if entry, _, ok := CutFeedEntry(e.Value); ok {
			return entry.Key
		}
	}
	return nil
}

// FeedHead is the state of a bucket's feed in one partition. Times are in milliseconds since 1970.
//
//	uvarint id | uvarint next | uvarint due | uvarint renewals | rest: scan
type FeedHead struct {
	Until    uint64 // when the feed ends; stored as the envelope's expiry
	ID       uint64 // stamp time of its start, which tells it from earlier feeds
	Next     uint64 // sequence number of the next change
	Due      uint64 // no timer is earlier
	Renewals uint64 // how often OpFeed has written it
	Scan     []byte // record key from which values older than the feed still lack timers; empty if none do
}

// AppendFeedHead appends h, in its envelope, to dst.
func AppendFeedHead(dst []byte, h *FeedHead) []byte {
	dst = AppendEnvelope(dst, &Envelope{Expires: h.Until})
	return append(appendUvarints(dst, h.ID, h.Next, h.Due, h.Renewals), h.Scan...)
}

// ParseFeedHead reads the result of AppendFeedHead.
func ParseFeedHead(b []byte) (FeedHead, error) {
	e, _ := parseEnvelope(b)
	d := decoder{rest: e.Value}
	h := FeedHead{Until: e.Expires, ID: d.uvarint(), Next: d.uvarint(), Due: d.uvarint(), Renewals: d.uvarint()}
	h.Scan = d.rest
	if d.failed {
		return FeedHead{}, ErrFeedRecord
	}
	return h, nil
}
