package codec

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// AppendRecordKey appends to dst the key under which a vnode keeps the record of
// bucket and key. It is also what the ring hashes. All records of a bucket have
// the prefix AppendRecordKey(nil, bucket, nil), and lie in the order of their keys.
//
//	uvarint len, bucket | rest: key
func AppendRecordKey(dst []byte, bucket string, key []byte) []byte {
	return append(wire.AppendString(dst, bucket), key...)
}

// RecordKey is AppendRecordKey into memory of its own.
func RecordKey(bucket string, key []byte) []byte {
	return AppendRecordKey(make([]byte, 0, binary.MaxVarintLen16+len(bucket)+len(key)), bucket, key)
}

// SplitRecordKey undoes RecordKey.
func SplitRecordKey(record []byte) (bucket, key []byte, err error) {
	bucket, key, ok := wire.CutBytes(record)
	if !ok {
		return nil, nil, wire.Errorf(wire.Corrupt, "a record key of %d bytes holds no bucket", len(record))
	}
	return bucket, key, nil
}

// Envelope is a value as a record keeps it.
//
//	u8 flags: bit 0 expiry follows, bit 2 hash, others zero | [u64 expiry] | rest: value
type Envelope struct {
	Expires uint64 // milliseconds since 1970 from which on the value reads as absent; 0 for never
	Value   []byte
	Hash    bool // Value is an encoded Hash
}

const (
	flagExpires = 1 << 0
	flagHash    = 1 << 2 // bit 1 is objectMark
)

// Expired reports whether e is to be read as absent at the time nowMS.
func (e *Envelope) Expired(nowMS uint64) bool { return e.Expires != 0 && e.Expires <= nowMS }

// AppendEnvelope appends the encoding of e to dst.
func AppendEnvelope(dst []byte, e *Envelope) []byte {
	flags := byte(0)
	if e.Hash {
		flags = flagHash
	}
	if e.Expires == 0 {
		dst = append(dst, flags)
	} else {
		dst = binary.BigEndian.AppendUint64(append(dst, flags|flagExpires), e.Expires)
	}
	return append(dst, e.Value...)
}

// ParseEnvelope reads a stored value.
func ParseEnvelope(b []byte) (Envelope, error) {
	e, ok := parseEnvelope(b)
	if !ok {
		return Envelope{}, wire.Errorf(wire.Corrupt, "a stored value of %d bytes does not parse", len(b))
	}
	return e, nil
}

func parseEnvelope(b []byte) (Envelope, bool) {
	switch {
	case len(b) >= 1 && b[0]&^flagHash == 0:
		return Envelope{Value: b[1:], Hash: b[0]&flagHash != 0}, true
	case len(b) >= 9 && b[0]&^flagHash == flagExpires:
		e := Envelope{Expires: binary.BigEndian.Uint64(b[1:]), Value: b[9:], Hash: b[0]&flagHash != 0}
		return e, e.Expires != 0
	}
	return Envelope{}, false
}

// lastExpiry is in the year 9999, in any time zone: JSON has no later times.
var lastExpiry = uint64(time.Date(9999, 12, 30, 0, 0, 0, 0, time.UTC).UnixMilli())

// ExpiryTime is an Envelope's expiry as a time, in the year 9999 at the latest; zero for never.
func ExpiryTime(ms uint64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(min(ms, lastExpiry)))
}

// Expiry is t as an Envelope's expiry: the zero time is never.
func Expiry(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(max(t.UnixMilli(), 1)) // 0 would mean never
}

// Service is the name under which the key/value service is registered.
const Service = "kv"

// DefaultBucket is used where no bucket is named: by RESP and ping.
const DefaultBucket = "default"

// Limits, in bytes. None of the three may be empty, except the value.
const (
	MaxBucket = 1 << 10
	MaxKey    = 64 << 10
	MaxValue  = 8 << 20
)

// CheckBucket reports a bucket that is empty (BadRequest) or too long (TooLarge).
func CheckBucket(bucket string) error {
	switch n := len(bucket); {
	case n == 0:
		return wire.Errorf(wire.BadRequest, "the bucket is empty")
	case n > MaxBucket:
		return wire.Errorf(wire.TooLarge, "the bucket has %d bytes, at most %d are allowed", n, MaxBucket)
	}
	return nil
}

// CheckKey reports a bucket or key that is empty (BadRequest) or too long (TooLarge).
func CheckKey(bucket string, key []byte) error {
	if err := CheckBucket(bucket); err != nil {
		return err
	}
	switch n := len(key); {
	case n == 0:
		return wire.Errorf(wire.BadRequest, "the key is empty")
	case n > MaxKey:
		return wire.Errorf(wire.TooLarge, "the key has %d bytes, at most %d are allowed", n, MaxKey)
	}
	return nil
}

// CheckValue reports a value that is too long (TooLarge).
func CheckValue(value []byte) error {
	if n := len(value); n > MaxValue {
		return wire.Errorf(wire.TooLarge, "the value has %d bytes, at most %d are allowed", n, MaxValue)
	}
	return nil
}

// Stored is a record of the service: an Envelope under the stamp of the write that
// stored it or, if it is deleted, nothing; or an Object.
type Stored struct {
	Stamp   wire.Stamp
	Deleted bool // it holds no value
	Value   []byte
}

// IsObject reports whether r is an Object, and not the compact form of one that is
// nothing but its Base.
func (r *Stored) IsObject() bool { return len(r.Value) > 0 && r.Value[0] == objectMark }

// Object reads r, whatever its form.
func (r *Stored) Object() (Object, error) {
	if r.Deleted && len(r.Value) == 0 {
		return Object{Base: Base{Stamp: r.Stamp}}, nil
	}
	if !r.IsObject() {
		e, err := ParseEnvelope(r.Value)
		return Object{Base: Base{Stamp: r.Stamp, Live: true, Envelope: e}}, err
	}
	o, ok := parseObject(r.Value)
	if !ok || o.Empty() != r.Deleted {
		return o, wire.Errorf(wire.Corrupt, "a stored object of %d bytes does not parse", len(r.Value))
	}
	return o, nil
}

// StoredObject is o as a record with that stamp, in its shortest form.
func StoredObject(stamp wire.Stamp, o *Object) Stored {
	r := Stored{Stamp: stamp, Deleted: o.Empty()}
	switch {
	case !o.plain() || o.Base.Stamp != stamp:
		r.Value = AppendObject(nil, o)
	case o.Base.Live:
		r.Value = AppendEnvelope(nil, &o.Base.Envelope)
	}
	return r
}

// Expires is when the first value of r expires, as an Envelope's Expires; 0 for never.
func (r *Stored) Expires() uint64 {
	if !r.IsObject() {
		e, _ := parseEnvelope(r.Value)
		return e.Expires
	}
	o, err := r.Object()
	if err != nil {
		return 0
	}
	soonest := o.Base.Expires
	for i := range o.Siblings {
		if at := o.Siblings[i].Expires; at != 0 && (soonest == 0 || at < soonest) {
			soonest = at
		}
	}
	return soonest
}

// Expire returns r without the values that have expired at nowMS, under the same stamp. Merging
// the result with r yields the result.
func (r *Stored) Expire(nowMS uint64) Stored {
	o, err := r.Object()
	if err != nil {
		return *r
	}
	o.Expire(nowMS)
	return StoredObject(r.Stamp, &o)
}

// Merge merges two versions of a record by their contents. If one is malformed, the newer wins.
func Merge(a, b Stored) Stored {
	if !a.IsObject() && !b.IsObject() || a.Stamp == b.Stamp && a.Deleted == b.Deleted && bytes.Equal(a.Value, b.Value) {
		return newerStored(a, b)
	}
	x, errX := a.Object()
	y, errY := b.Object()
	if errX != nil || errY != nil {
		return newerStored(a, b)
	}
	m := MergeObjects(&x, &y)
	return StoredObject(slices.MaxFunc([]wire.Stamp{a.Stamp, b.Stamp}, wire.Stamp.Compare), &m)
}

func newerStored(a, b Stored) Stored {
	if c := b.Stamp.Compare(a.Stamp); c > 0 || c == 0 && b.Deleted {
		return b
	}
	return a
}

// Supersedes reports whether have would hide the value of incoming, a new write that has not seen it.
func Supersedes(have, incoming *Stored) bool {
	if !incoming.IsObject() {
		return have.Stamp.Compare(incoming.Stamp) > 0
	}
	o, err := incoming.Object()
	h, errHave := have.Object()
	return err == nil && errHave == nil && len(o.Siblings) > 0 && o.Newest() <= h.Base.Stamp.Time
}

// HoldsHash reports whether the value of a live record is a hash, or has one among its siblings.
func HoldsHash(value []byte) bool {
	o, err := (&Stored{Value: value}).Object()
	hash := o.Base.Hash
	for i := range o.Siblings {
		hash = hash || o.Siblings[i].Hash
	}
	return hash && err == nil
}
