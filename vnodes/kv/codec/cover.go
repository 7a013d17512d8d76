package codec

import (
	"bytes"
	"crypto/sha1"
	"encoding/binary"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// CoverOp is what a coverage query collects. Append only.
type CoverOp uint8

// The coverage queries. Items carry the key within the bucket; ListStored encodes their value,
// and ListedValues decodes it. CoverPage and CoverUsage are two more.
const (
	CoverKeys   CoverOp = 1
	CoverValues CoverOp = 2
)

// Cover is the body of a coverage query of the key/value service.
//
//	u8 op | u16 q | u64 from | u64 to | rest: bucket
type Cover struct {
	Op     CoverOp
	Bucket string
	// With Q set, only keys whose Position lies from From to To, both included, are
	// wanted, and Q is the ring's number of partitions: a vnode whose part of the
	// ring lies outside need not look.
	Q        uint16
	From, To uint64
}

// AppendCover appends the encoding of c to dst.
func AppendCover(dst []byte, c *Cover) []byte {
	dst = binary.BigEndian.AppendUint16(append(dst, byte(c.Op)), c.Q)
	dst = binary.BigEndian.AppendUint64(dst, c.From)
	dst = binary.BigEndian.AppendUint64(dst, c.To)
	return append(dst, c.Bucket...)
}

// ParseCover reads a Cover and checks it.
func ParseCover(b []byte) (Cover, error) {
	d := decoder{rest: b}
	c := Cover{Op: CoverOp(d.fixed(1)), Q: uint16(d.fixed(2)), From: d.fixed(8), To: d.fixed(8)}
	if d.failed || c.Op != CoverKeys && c.Op != CoverValues || c.From > c.To || c.Q&(c.Q-1) != 0 {
		return Cover{}, errBody("coverage query", b)
	}
	c.Bucket = string(d.rest)
	return c, CheckBucket(c.Bucket)
}

// Touches reports whether keys of partition p can lie within c.
func (c *Cover) Touches(p uint16) bool {
	first, mask := c.span(p)
	return c.From <= first|mask && first <= c.To
}

// span returns the first position of partition p, and the bits in which its positions differ.
func (c *Cover) span(p uint16) (first, mask uint64) {
	q := uint64(max(c.Q, 1))
	mask = ^uint64(0) / q
	// Partition p holds the part of the ring before its index: hashes belong to the next boundary.
	return (uint64(p) + q - 1) % q * (mask + 1), mask
}

// Wants reports whether a record key of partition p lies within c. The bucket
// is not compared.
func (c *Cover) Wants(p uint16, record []byte) bool {
	if c.Q == 0 {
		return true
	}
	x := c.Position(p, record)
	return c.From <= x && x <= c.To
}

// Position is the place of a record key of partition p in a scan: the upper 64 bits of its hash, moved
// into p's range. That moves only the keys that are placed by a {tag}.
func (c *Cover) Position(p uint16, record []byte) uint64 {
	sum := sha1.Sum(record)
	first, mask := c.span(p)
	return first | binary.BigEndian.Uint64(sum[:])&mask
}

// The value of a coverage item is a plain record's envelope, or an Object. In a listing of keys
// it is empty, or an Object without its values.

// ListStored returns the item value that a coverage query of op emits for r at nowMS, and
// whether the key has no value.
func ListStored(op CoverOp, r *Stored, nowMS uint64) (value []byte, deleted bool, err error) {
	if !r.IsObject() {
		if r.Deleted {
			return nil, true, nil
		}
		e, err := ParseEnvelope(r.Value)
		switch {
		case err != nil || e.Expired(nowMS):
			return nil, true, err
		case op == CoverValues:
			return r.Value, false, nil
		}
		return nil, false, nil
	}
	o, err := r.Object()
	if err != nil {
		return nil, true, err
	}
	o.Expire(nowMS)
	if op == CoverKeys {
		o.Strip()
	}
	return AppendObject(nil, &o), o.Empty(), nil
}

// MergeListed makes one item of those that two replicas have listed of a key: the
// newer, or both merged if there is an Object among them.
func MergeListed(a, b *wire.Item) (wire.Item, error) {
	x, y := itemStored(a), itemStored(b)
	if !x.IsObject() && !y.IsObject() {
		if b.Stamp.Compare(a.Stamp) > 0 {
			return *b, nil
		}
		return *a, nil
	}
	m := Merge(x, y)
	o, err := m.Object()
	if !m.IsObject() {
		m.Value = AppendObject(nil, &o)
	}
	return wire.Item{Key: a.Key, Stamp: m.Stamp, Deleted: m.Deleted, Value: m.Value}, err
}

// itemStored is an item as the record that it was made from, but for what was left out.
func itemStored(it *wire.Item) Stored {
	r := Stored{Stamp: it.Stamp, Deleted: it.Deleted, Value: it.Value}
	if !r.Deleted && len(r.Value) == 0 {
		r.Value = AppendEnvelope(nil, &Envelope{})
	}
	return r
}

// ListedValues decodes the values of an item that is not deleted, newest first.
func ListedValues(value []byte) ([]Envelope, error) {
	r := Stored{Value: value}
	if !r.IsObject() {
		e, err := ParseEnvelope(value)
		return []Envelope{e}, err
	}
	o, err := r.Object()
	return o.Values(), err
}

// BrowseCapability marks support for CoverPage and CoverUsage.
const BrowseCapability = "browse"

// The coverage queries for browsing. Their bodies are not a Cover.
const (
	// CoverPage has a PageQuery as its body. Each item's key begins with PageKey or PageStop.
	CoverPage CoverOp = 3
	// CoverUsage measures buckets; package kv has its arguments. An item's key is RecordKey(bucket, nil), its value a Usage.
	CoverUsage CoverOp = 4
)

// The kinds of items of a CoverPage.
const (
	PageKey  = 0 // a key follows; the item is as in CoverKeys
	PageStop = 1 // the replica has reached the limit; the value is the first key that it left out
)

// Is reports whether the coverage query body is of this kind.
func (op CoverOp) Is(body []byte) bool { return len(body) > 0 && body[0] == byte(op) }

// PageQuery asks each replica for its first Limit live keys that have Prefix and are not below From.
//
//	u8 op | u32 limit | uvarint len, bucket | uvarint len, prefix | rest: from
type PageQuery struct {
	Limit        uint32
	Bucket       string
	Prefix, From []byte
}

// AppendPageQuery appends the encoding of q to dst.
func AppendPageQuery(dst []byte, q *PageQuery) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, byte(CoverPage)), q.Limit)
	dst = wire.AppendString(wire.AppendString(dst, q.Bucket), string(q.Prefix))
	return append(dst, q.From...)
}

// ParsePageQuery reads a PageQuery and checks it.
func ParsePageQuery(b []byte) (PageQuery, error) {
	d := decoder{rest: b}
	d.take(1) // the op
	q := PageQuery{Limit: uint32(d.fixed(4)), Bucket: string(d.bytes()), Prefix: d.bytes()}
	q.From = d.rest
	if d.failed {
		return PageQuery{}, errBody("page query", b)
	}
	return q, CheckBucket(q.Bucket)
}

// Usage is the size of a bucket in one partition.
//
//	u64 keys | u64 bytes | u8 flags: 1 partial, 2 tagged | u64 expiring, unless it is 0
type Usage struct {
	Keys, Bytes int64
	Partial     bool  // counting stopped early
	Expiring    int64 // of the keys; needs version 2 of ProgramCapability
	Tagged      bool  // a key with a hash tag was met
}

const (
	usagePartial = 1 << iota
	usageTagged
)

// AppendUsage appends the encoding of u to dst.
func AppendUsage(dst []byte, u Usage) []byte {
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(u.Keys)), uint64(u.Bytes))
	var flags byte
	if u.Partial {
		flags |= usagePartial
	}
	if u.Tagged {
		flags |= usageTagged
	}
	dst = append(dst, flags)
	if u.Expiring > 0 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(u.Expiring))
	}
	return dst
}

// ParseUsage reads a Usage.
func ParseUsage(b []byte) (Usage, error) {
	const short = 8 + 8 + 1
	if len(b) != short && len(b) != short+8 {
		return Usage{}, errBody("usage", b)
	}
	u := Usage{Keys: int64(binary.BigEndian.Uint64(b)), Bytes: int64(binary.BigEndian.Uint64(b[8:]))}
	u.Partial = b[16]&usagePartial != 0
	u.Tagged = b[16]&usageTagged != 0
	if len(b) > short {
		u.Expiring = int64(binary.BigEndian.Uint64(b[short:]))
	}
	return u, nil
}

// MergeItems makes one item of those that two replicas have for the coverage query body.
func MergeItems(body []byte, a, b *wire.Item) (wire.Item, error) {
	usage := CoverUsage.Is(body)
	stop := CoverPage.Is(body) && bytes.Equal(a.Key, []byte{PageStop})
	if !usage && !stop {
		return MergeListed(a, b)
	}
	if bytes.Compare(a.Value, b.Value) > 0 {
		a, b = b, a
	}
	if stop {
		return *a, nil // beyond the earlier stop, a tombstone may be missing
	}
	return *b, nil // the one with more keys
}
