package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// ErrCorrupt reports a stored record or file whose checksum or identity does not match.
var ErrCorrupt = errors.New("stored data is corrupt")

// Header is what precedes the value of a stored record, in bytes.
//
//	0 CRC-32C of the key and all that follows, u32 | 4 flags u8 | 5 stamp: time, node, id u64 | 29 value
//
// All integers are big endian.
const Header = 4 + 1 + wire.StampSize

// ChecksumSize is the size of the checksum that precedes every stored value.
const ChecksumSize = 4

// Checksum is CRC-32C over key and b, so that a value under a wrong key is noticed.
func Checksum(key, b []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, b)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Append appends the stored form of r, the record under key, to dst.
func Append(dst, key []byte, r *vnodes.Record) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0, byte(r.Flags))
	dst = r.Stamp.Append(dst)
	dst = append(dst, r.Value...)
	binary.BigEndian.PutUint32(dst[start:], Checksum(key, dst[start+ChecksumSize:]))
	return dst
}

// Parse reads and verifies the stored form of the record under key. Its
// Value shares b's memory, and is nil if empty.
func Parse(key, b []byte) (vnodes.Record, error) {
	if len(b) < Header {
		return vnodes.Record{}, fmt.Errorf("record %s is %d bytes long: %w", ShortKey(key), len(b), ErrCorrupt)
	}
	if binary.BigEndian.Uint32(b) != Checksum(key, b[ChecksumSize:]) {
		return vnodes.Record{}, checksumError(key)
	}
	return Unverified(b), nil
}

// Verify is Parse without a result, for a stored form of size bytes that read returns piece by piece.
func Verify(key []byte, size int64, read func(at, n int64) []byte) error {
	const piece = 256 << 10
	first := read(0, min(size, piece))
	if len(first) < piece {
		_, err := Parse(key, first)
		return err
	}
	sum := Checksum(key, first[ChecksumSize:])
	for done := int64(piece); done < size; done += piece {
		sum = crc32.Update(sum, castagnoli, read(done, min(size-done, piece)))
	}
	if sum != binary.BigEndian.Uint32(first) {
		return checksumError(key)
	}
	return nil
}

func checksumError(key []byte) error {
	return fmt.Errorf("checksum of record %s: %w", ShortKey(key), ErrCorrupt)
}

// Clone is Parse with a copy of the value.
func Clone(key, b []byte) (vnodes.Record, error) { return Own(key, memory.Clone(b)) }

// Own is Parse of memory that the record may keep and change.
func Own(key, b []byte) (vnodes.Record, error) {
	r, err := Parse(key, b)
	if len(r.Value) > 0 {
		bridge.SetBuffer(&r, b)
	}
	return r, err
}

// Unverified is Parse without verification.
func Unverified(b []byte) vnodes.Record {
	be := binary.BigEndian
	r := vnodes.Record{
		Flags: vnodes.RecordFlags(b[4]),
		Stamp: vnodes.Stamp{Time: be.Uint64(b[5:]), Node: be.Uint64(b[13:]), ID: be.Uint64(b[21:])},
	}
	if len(b) > Header {
		r.Value = b[Header:]
	}
	return r
}

// ShortKey is the beginning of key as messages show it.
func ShortKey(key []byte) string {
	const shown = 24
	if len(key) <= shown {
		return fmt.Sprintf("%q", key)
	}
	return fmt.Sprintf("%q and %d bytes", key[:shown], len(key)-shown)
}

// KeyHead returns the first eight bytes of key, padded with zeros. Heads sort as their keys do, or are equal.
func KeyHead(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var b [8]byte
	copy(b[:], key)
	return binary.BigEndian.Uint64(b[:])
}
