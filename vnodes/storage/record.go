package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// recordHeader is what precedes the value of a stored record, in bytes.
//
//	0 CRC-32C of the key and all that follows, u32 | 4 flags u8 | 5 stamp: time, node, id u64 | 29 value
//
// All integers are big endian.
const recordHeader = 4 + 1 + wire.StampSize

// checksumSize is the size of the checksum that precedes every stored value.
const checksumSize = 4

// checksum is CRC-32C over key and b, so that a value under a wrong key is noticed.
func checksum(key, b []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, b)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendRecord appends the stored form of r, the record under key, to dst.
func appendRecord(dst, key []byte, r *vnodes.Record) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0, byte(r.Flags))
	dst = r.Stamp.Append(dst)
	dst = append(dst, r.Value...)
	binary.BigEndian.PutUint32(dst[start:], checksum(key, dst[start+checksumSize:]))
	return dst
}

// parseRecord reads and verifies the stored form of the record under key. Its
// Value shares b's memory, and is nil if empty.
func parseRecord(key, b []byte) (vnodes.Record, error) {
	if len(b) < recordHeader {
		return vnodes.Record{}, fmt.Errorf("record %s is %d bytes long: %w", shortKey(key), len(b), ErrCorrupt)
	}
	if binary.BigEndian.Uint32(b) != checksum(key, b[checksumSize:]) {
		return vnodes.Record{}, fmt.Errorf("checksum of record %s: %w", shortKey(key), ErrCorrupt)
	}
	return recordOf(b), nil
}

// cloneRecord is parseRecord with a copy of the value.
func cloneRecord(key, b []byte) (vnodes.Record, error) { return ownRecord(key, memory.Clone(b)) }

// ownRecord is parseRecord of memory that the record may keep and change.
func ownRecord(key, b []byte) (vnodes.Record, error) {
	r, err := parseRecord(key, b)
	if len(r.Value) > 0 {
		bridge.SetBuffer(&r, b)
	}
	return r, err
}

// recordOf is parseRecord without verification.
func recordOf(b []byte) vnodes.Record {
	be := binary.BigEndian
	r := vnodes.Record{
		Flags: vnodes.RecordFlags(b[4]),
		Stamp: vnodes.Stamp{Time: be.Uint64(b[5:]), Node: be.Uint64(b[13:]), ID: be.Uint64(b[21:])},
	}
	if len(b) > recordHeader {
		r.Value = b[recordHeader:]
	}
	return r
}

// addChecksum prefixes v with a checksum of key and v. It is for values other than records.
func addChecksum(key string, v []byte) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, checksumSize+len(v)), checksum([]byte(key), v))
	return append(b, v...)
}

// verifyChecksum undoes addChecksum. The result shares b's memory.
func verifyChecksum(key string, b []byte) ([]byte, error) {
	if len(b) < checksumSize || binary.BigEndian.Uint32(b) != checksum([]byte(key), b[checksumSize:]) {
		return nil, fmt.Errorf("checksum of %q: %w", key, ErrCorrupt)
	}
	return b[checksumSize:], nil
}

// shortKey is the beginning of key as messages show it.
func shortKey(key []byte) string {
	const shown = 24
	if len(key) <= shown {
		return fmt.Sprintf("%q", key)
	}
	return fmt.Sprintf("%q and %d bytes", key[:shown], len(key)-shown)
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
	r := recordOf(stored)
	return recordDigest(key, &r)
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
