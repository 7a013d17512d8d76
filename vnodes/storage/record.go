package storage

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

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
