package wal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
)

// Damage is a range of lost entries. Stream is 0 if they could belong to any stream.
type Damage struct {
	From, To Position // their positions are in [From, To)
	Stream   uint64
}

// segmentScan reads the entries of one segment.
type segmentScan struct {
	number  uint64
	seed    uint32
	b       []byte // the segment's bytes, up to its end if that is known
	known   bool   // the end is known: every byte before it was durable
	visit   func(stream uint64, at Position, payload []byte)
	damages []Damage
}

// run visits all valid entries and returns where they end. An invalid entry is damage if it is
// known to have been durable: it is before a known end, or an entry of a later write follows.
// Otherwise it is a torn tail.
func (s *segmentScan) run() (end int64) {
	end = int64(len(s.b))
	at := int64(segmentHeader)
	for at < end {
		if next, ok := s.entry(at); ok {
			at = next
			continue
		}
		next := s.nextAfter(at)
		if next < 0 && !s.known {
			return at
		}
		if next < 0 {
			next = end
		}
		at = s.damaged(at, next)
	}
	return at
}

// entry visits the entry at offset at, if it is valid, and returns where it ends.
func (s *segmentScan) entry(at int64) (next int64, ok bool) {
	h, ok := s.valid(at)
	if !ok {
		return 0, false
	}
	next = at + entrySize + h.length
	s.visit(h.stream, positionOf(s.number, at), s.b[at+entryHead:next-entryFoot])
	return next, true
}

// valid reports whether the entry at offset at is intact.
func (s *segmentScan) valid(at int64) (head, bool) {
	h, ok := parseHead(s.b, s.seed, at)
	if !ok {
		return h, false
	}
	next := at + entrySize + h.length
	start, stream, ok := parseFoot(s.b, s.seed, next)
	ok = ok && start == at && stream == h.stream &&
		crc32.Checksum(s.b[at+entryHead:next-entryFoot], castagnoli) == h.payloadSum
	return h, ok
}

// nextAfter is the offset of the first valid entry behind the bad one at offset
// bad, -1 if there is none. Where the end is not known only entries of a later
// write count: pages of one write may reach the disk in any order.
func (s *segmentScan) nextAfter(bad int64) int64 {
	var magic [4]byte
	binary.BigEndian.PutUint32(magic[:], entryMagic)
	for at := bad + 1; ; at++ {
		i := bytes.Index(s.b[min(at+4, int64(len(s.b))):], magic[:])
		if i < 0 {
			return -1
		}
		at += int64(i)
		if h, ok := s.valid(at); ok && (s.known || h.group > bad) {
			return at
		}
	}
}

// damaged records the loss between the invalid entry at offset at and offset next, and returns
// next. It follows intact heads forwards and intact feet backwards to identify the streams.
func (s *segmentScan) damaged(at, next int64) int64 {
	low, high := at, next
	for low < high {
		h, ok := parseHead(s.b, s.seed, low)
		if !ok || low+entrySize+h.length > high {
			break
		}
		if _, ok := s.entry(low); !ok {
			s.lost(low, low+1, h.stream)
		}
		low += entrySize + h.length
	}
	for low < high {
		start, stream, ok := parseFoot(s.b, s.seed, high)
		if !ok || start < low {
			break
		}
		if _, ok := s.entry(start); !ok {
			s.lost(start, start+1, stream)
		}
		high = start
	}
	if low < high {
		s.lost(low, high, 0)
	}
	return next
}

func (s *segmentScan) lost(from, to int64, stream uint64) {
	s.damages = append(s.damages, Damage{positionOf(s.number, from), positionOf(s.number, to), stream})
}
