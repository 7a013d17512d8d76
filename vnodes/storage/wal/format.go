package wal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
)

// The log is a sequence of segments, numbered from 1. A segment is a file of fixed size with two
// copies of its header, followed by entries. Anything after the last entry, or after the end
// recorded in the next segment's header, is garbage: zeros, a torn write, or old content of a
// reused file.
//
//	header: CRC-32C of the rest u32 | version u32 | magic u64 | log id 16 | number u64 | end of the segment before u32 | 0 u32 | oldest u64
//	entry:  head | payload | foot
//	head:   CRC-32C u32 | magic u32 | payload's CRC-32C u32 | payload length u32 | group u32 | stream u64
//	foot:   CRC-32C u32 | offset of the head u32 | stream u64
//
// oldest is the first untrimmed segment when this one was begun. group is the offset of the write
// that included the entry. Head and foot both name the stream, so that either identifies a
// damaged entry. Their checksums also cover the log id, the segment number and their offset, so
// an entry is valid in one place only. Integers are big endian.
const (
	logMagic      = 0x52696e67434c6f67
	logVersion    = 1
	headerCopy    = 64
	segmentHeader = 2 * headerCopy
	entryMagic    = 0xa17e52c1
	entryHead     = 28
	entryFoot     = 16
	entrySize     = entryHead + entryFoot // overhead per entry
)

// trimStream holds the log's own entries. Their payload, a u64, is the first untrimmed segment.
const trimStream = 1

// Position is a place in the log: segment number, offset. It orders all entries.
type Position uint64

// MaxPosition is greater than the position of any entry.
const MaxPosition = Position(math.MaxUint64)

func positionOf(segment uint64, offset int64) Position {
	return Position(segment<<32 | uint64(offset))
}

// Segment is the number of the segment that holds p.
func (p Position) Segment() uint64 { return uint64(p >> 32) }
func (p Position) offset() int64   { return int64(p & (1<<32 - 1)) }

func (p Position) String() string { return fmt.Sprintf("%d+%d", p.Segment(), p.offset()) }

// ID identifies a log.
type ID [16]byte

// segmentInfo is a segment's header.
type segmentInfo struct {
	log         ID
	number      uint64
	previousEnd int64
	oldest      uint64
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// append appends both copies of the header.
func (h *segmentInfo) append(dst []byte) []byte {
	b := make([]byte, 4, headerCopy)
	b = binary.BigEndian.AppendUint32(b, logVersion)
	b = binary.BigEndian.AppendUint64(b, logMagic)
	b = append(b, h.log[:]...)
	b = binary.BigEndian.AppendUint64(b, h.number)
	b = binary.BigEndian.AppendUint32(b, uint32(h.previousEnd))
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint64(b, h.oldest)
	b = append(b, make([]byte, headerCopy-len(b))...)
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return append(append(dst, b...), b...)
}

// parseHeader reads the header of segment number; false if neither copy is valid.
func parseHeader(b []byte, number uint64) (segmentInfo, bool) {
	be := binary.BigEndian
	for ; len(b) >= headerCopy; b = b[headerCopy:] {
		c := b[:headerCopy]
		if be.Uint32(c) != crc32.Checksum(c[4:], castagnoli) || be.Uint32(c[4:]) != logVersion ||
			be.Uint64(c[8:]) != logMagic || be.Uint64(c[32:]) != number {
			continue
		}
		return segmentInfo{
			log: ID(c[16:32]), number: number,
			previousEnd: int64(be.Uint32(c[40:])), oldest: be.Uint64(c[48:]),
		}, true
	}
	return segmentInfo{}, false
}

// newerHeader rejects a header of a newer format. Treating it as garbage would lose the segment.
func newerHeader(b []byte) error {
	be := binary.BigEndian
	for ; len(b) >= headerCopy; b = b[headerCopy:] {
		c := b[:headerCopy]
		if v := be.Uint32(c[4:]); v > logVersion && be.Uint64(c[8:]) == logMagic && be.Uint32(c) == crc32.Checksum(c[4:], castagnoli) {
			return fmt.Errorf("it was made by a newer version of this software (format %d, this version knows %d): start the newer version again", v, logVersion)
		}
	}
	return nil
}

// entrySeed is the initial value of the checksums in a segment's heads and feet.
func entrySeed(log ID, number uint64) uint32 {
	var b [24]byte
	copy(b[:], log[:])
	binary.BigEndian.PutUint64(b[16:], number)
	return crc32.Checksum(b[:], castagnoli)
}

// checksumAt returns the checksum of offset, as u32, followed by b.
func checksumAt(seed uint32, offset int64, b []byte) uint32 {
	sum := ^seed
	for shift := 24; shift >= 0; shift -= 8 { // by hand: a slice passed to crc32 would escape
		sum = castagnoli[byte(sum)^byte(offset>>shift)] ^ sum>>8
	}
	return crc32.Update(^sum, castagnoli, b)
}

// appendEntry appends the entry that lies at offset, in a write that begins at group.
func appendEntry(dst []byte, seed uint32, offset, group int64, stream uint64, payload []byte, payloadSum uint32) []byte {
	be := binary.BigEndian
	start := len(dst)
	dst = be.AppendUint32(dst, 0)
	dst = be.AppendUint32(dst, entryMagic)
	dst = be.AppendUint32(dst, payloadSum)
	dst = be.AppendUint32(dst, uint32(len(payload)))
	dst = be.AppendUint32(dst, uint32(group))
	dst = be.AppendUint64(dst, stream)
	be.PutUint32(dst[start:], checksumAt(seed, offset, dst[start+4:]))
	dst = append(dst, payload...)
	foot := len(dst)
	dst = be.AppendUint32(dst, 0)
	dst = be.AppendUint32(dst, uint32(offset))
	dst = be.AppendUint64(dst, stream)
	be.PutUint32(dst[foot:], checksumAt(seed, offset+int64(foot-start), dst[foot+4:]))
	return dst
}

// head is the head of an entry.
type head struct {
	payloadSum uint32
	length     int64 // of the payload
	group      int64
	stream     uint64
}

// parseHead reads the head at offset of a segment; false if there is no valid one.
func parseHead(segment []byte, seed uint32, offset int64) (head, bool) {
	if offset < 0 || offset+entrySize > int64(len(segment)) {
		return head{}, false
	}
	h, ok := decodeHead(segment[offset:offset+entryHead], seed, offset)
	return h, ok && offset+entrySize+h.length <= int64(len(segment))
}

// decodeHead decodes b, which was read at offset; false if it is invalid.
func decodeHead(b []byte, seed uint32, offset int64) (head, bool) {
	be := binary.BigEndian
	if be.Uint32(b[4:]) != entryMagic || be.Uint32(b) != checksumAt(seed, offset, b[4:]) {
		return head{}, false
	}
	return head{
		payloadSum: be.Uint32(b[8:]), length: int64(be.Uint32(b[12:])),
		group: int64(be.Uint32(b[16:])), stream: be.Uint64(b[20:]),
	}, true
}

// parseFoot reads the foot that ends at end and returns its entry's offset and stream.
func parseFoot(segment []byte, seed uint32, end int64) (start int64, stream uint64, ok bool) {
	at := end - entryFoot
	if at < segmentHeader || end > int64(len(segment)) {
		return 0, 0, false
	}
	return decodeFoot(segment[at:end], seed, at)
}

// decodeFoot decodes b, which was read at offset at; false if it is invalid.
func decodeFoot(b []byte, seed uint32, at int64) (start int64, stream uint64, ok bool) {
	be := binary.BigEndian
	if be.Uint32(b) != checksumAt(seed, at, b[4:]) {
		return 0, 0, false
	}
	start = int64(be.Uint32(b[4:]))
	return start, be.Uint64(b[8:]), start >= segmentHeader && start <= at-entryHead
}

// Checksum is the sum that Append takes. Callers compute it outside their locks.
func Checksum(payload []byte) uint32 { return crc32.Checksum(payload, castagnoli) }
