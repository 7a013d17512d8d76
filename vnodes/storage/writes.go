package storage

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// MinWriteSize is the length of the shortest write that AppendWrites makes.
const MinWriteSize = 2 + 1 + wire.StampSize + 1

// AppendWrites appends the encoding of writes to dst: an effect's body, and a
// chunk's in handoff and hints.
//
//	uvarint count, then of each: uvarint len, key | flags u8 | stamp | uvarint len, value
func AppendWrites(dst []byte, writes []Write) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(writes)))
	for i := range writes {
		dst = AppendWrite(dst, writes[i].Key, &writes[i].Record)
	}
	return dst
}

// MaxEncodedSize is an upper bound on the bytes that AppendWrites appends.
func MaxEncodedSize(writes []Write) int {
	return binary.MaxVarintLen32 + len(writes)*(2*binary.MaxVarintLen32+1+wire.StampSize) + BytesOf(writes)
}

// AppendWrite appends one write of that encoding, without the count.
func AppendWrite(dst, key []byte, r *vnodes.Record) []byte {
	dst = wire.AppendBytes(dst, key)
	dst = append(dst, byte(r.Flags))
	dst = r.Stamp.Append(dst)
	return wire.AppendBytes(dst, r.Value)
}

// ParseWrites reads what AppendWrites made, and nothing else: its errors wrap
// wire.ErrBody. Keys are not empty; keys and values share b's memory, and an
// empty value is nil.
func ParseWrites(b []byte) ([]Write, error) { return ParseWritesInto([]Write{}, b) }

// ParseWritesInto is ParseWrites, reusing the capacity of writes.
func ParseWritesInto(writes []Write, b []byte) ([]Write, error) {
	n, b, err := parseCount(b)
	if err != nil {
		return nil, err
	}
	writes = slices.Grow(writes[:0], n)[:n]
	for i := range writes {
		if b, err = CutWrite(b, &writes[i]); err != nil {
			return nil, fmt.Errorf("write %d of %d: %w", i+1, n, err)
		}
	}
	if err := checkEnd(b); err != nil {
		return nil, err
	}
	return writes, nil
}

// EachWrite is ParseWrites for a caller that keeps the writes encoded, as by AppendWrite.
func EachWrite(b []byte, fn func(key []byte, stamp vnodes.Stamp, encoded []byte)) error {
	n, b, err := parseCount(b)
	if err != nil {
		return err
	}
	for i := range n {
		var w Write
		rest, err := CutWrite(b, &w)
		if err != nil {
			return fmt.Errorf("write %d of %d: %w", i+1, n, err)
		}
		fn(w.Key, w.Record.Stamp, b[:len(b)-len(rest)])
		b = rest
	}
	return checkEnd(b)
}

func parseCount(b []byte) (count int, rest []byte, err error) {
	n, width := binary.Uvarint(b)
	if width <= 0 {
		return 0, nil, fmt.Errorf("count of writes: %w", wire.ErrBody)
	}
	rest = b[width:]
	if n > uint64(len(rest)/MinWriteSize) {
		return 0, nil, fmt.Errorf("%d writes in %d bytes: %w", n, len(rest), wire.ErrBody)
	}
	return int(n), rest, nil
}

func checkEnd(rest []byte) error {
	if len(rest) > 0 {
		return fmt.Errorf("%d bytes behind the last write: %w", len(rest), wire.ErrBody)
	}
	return nil
}

// CutWrite reads the first write of b into w and returns what follows it.
func CutWrite(b []byte, w *Write) ([]byte, error) {
	key, b, ok := wire.CutBytes(b)
	if !ok || len(key) == 0 || len(b) < 1+wire.StampSize {
		return nil, wire.ErrBody
	}
	value, rest, ok := wire.CutBytes(b[1+wire.StampSize:])
	if !ok {
		return nil, wire.ErrBody
	}
	if len(value) == 0 {
		value = nil
	}
	*w = Write{} // and then its fields, which is cheaper than a copy of a whole one
	w.Key = key
	w.Record.Flags = vnodes.RecordFlags(b[0])
	w.Record.Stamp, _ = wire.ParseStamp(b[1:]) // it is long enough
	w.Record.Value = value
	return rest, nil
}

// Write is one record under its key: the unit of effects, handoff and hints.
type Write struct {
	Key    []byte
	Record vnodes.Record
}

// BytesOf counts the bytes of keys and values.
func BytesOf(writes []Write) (n int) {
	for i := range writes {
		n += len(writes[i].Key) + len(writes[i].Record.Value)
	}
	return n
}

// RecordHash is the part of r, the record under key, in Digest.Sum: xxHash64 of
//
//	uvarint len, key | flags u8 | stamp | value
func RecordHash(key []byte, r *vnodes.Record) uint64 {
	var head [binary.MaxVarintLen64]byte
	var tail [1 + wire.StampSize]byte
	var h xxhash.Digest
	h.Reset()
	// Writes to an xxhash.Digest never fail.
	_, _ = h.Write(binary.AppendUvarint(head[:0], uint64(len(key))))
	_, _ = h.Write(key)
	_, _ = h.Write(r.Stamp.Append(append(tail[:0], byte(r.Flags))))
	_, _ = h.Write(r.Value)
	return h.Sum64()
}

// recordDigest is the digest of r alone, the record under key.
func recordDigest(key []byte, r *vnodes.Record) Digest {
	d := Digest{Records: 1, Live: 1, Bytes: int64(len(key) + len(r.Value)), Sum: RecordHash(key, r)}
	if r.Deleted() {
		d.Live = 0
	}
	return d
}

// sum adds o to d.
func (d *Digest) sum(o Digest) {
	d.Records += o.Records
	d.Live += o.Live
	d.Bytes += o.Bytes
	d.Sum += o.Sum
}

// subtract undoes sum.
func (d *Digest) subtract(o Digest) {
	d.Records -= o.Records
	d.Live -= o.Live
	d.Bytes -= o.Bytes
	d.Sum -= o.Sum
}

// digestOf is recordDigest for a stored form.
func digestOf(key, stored []byte) Digest {
	r := record.Unverified(stored)
	return recordDigest(key, &r)
}

// verifiedDigest is digestOf for a stored form from a file.
func verifiedDigest(key, stored []byte) (Digest, error) {
	r, err := record.Parse(key, stored)
	if err != nil {
		return Digest{}, err
	}
	return recordDigest(key, &r), nil
}

// Limits of a Store. Both are above those of the client protocols.
const (
	MaxKeySize   = 128 << 10
	maxValueSize = 1 << 30
)

// CheckWrites reports the first write that no Store can hold.
func CheckWrites(writes []Write) error {
	for i := range writes {
		key, value := len(writes[i].Key), len(writes[i].Record.Value)
		switch {
		case key == 0:
			return wire.Errorf(wire.BadRequest, "a record's key is empty")
		case key > MaxKeySize:
			return wire.Errorf(wire.TooLarge, "a record's key is %d bytes long, over %d", key, MaxKeySize)
		case value > maxValueSize:
			return wire.Errorf(wire.TooLarge, "a record's value is %d bytes long, over %d", value, maxValueSize)
		}
	}
	return nil
}
