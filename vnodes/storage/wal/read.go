package wal

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Scan calls take with every intact entry of a stream, starting with the segment that holds from.
func (l *Log) Scan(stream uint64, from Position, take func(at Position, payload []byte) error) error {
	var failed error
	for _, s := range l.segments() {
		if s.number < from.Segment() {
			continue
		}
		b, err := l.content(s)
		if err != nil {
			return fmt.Errorf("read the commit log: %w", err)
		}
		scan := segmentScan{number: s.number, seed: entrySeed(l.id, s.number), b: b, known: true}
		scan.visit = func(of uint64, at Position, payload []byte) {
			if of == stream && failed == nil {
				failed = take(at, payload)
			}
		}
		scan.run()
		if failed != nil {
			return failed
		}
	}
	return nil
}

// segments returns the untrimmed segments, oldest first.
func (l *Log) segments() []segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []segment
	for _, s := range l.old {
		if s.number >= l.oldest {
			all = append(all, *s)
		}
	}
	return append(all, *l.active)
}

// content reads a segment.
func (l *Log) content(s segment) (b []byte, err error) {
	f, err := l.fsys.Open(s.path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b = make([]byte, s.length)
	n, err := f.ReadAt(b, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}

// Scrub verifies the full segments that have not been trimmed. It returns the position and
// file of the first damage, 0 if there is none. It calls pace after reading n bytes, and
// stops with pace's error.
func (l *Log) Scrub(pace func(n int) error) (bad Position, path string, err error) {
	segments := l.segments()
	for i, s := range segments[:len(segments)-1] {
		next := segments[i+1]
		if next.number != s.number+1 {
			continue // Open has reported the gap
		}
		if l.Durable() < positionOf(next.number, segmentHeader) {
			break // until its first write, a reused file has its old header
		}
		if bad, err = l.scrubSegment(s, next, pace); err != nil {
			return 0, "", err
		}
		if bad >= l.Start() { // else there is none, or it was trimmed meanwhile
			return bad, s.path, nil
		}
	}
	return 0, "", nil
}

// scrubBuffer is how much of a segment Scrub holds in memory.
const scrubBuffer = 256 << 10

// scrubSegment returns the first position in s that is damaged or unreadable, 0 for none.
// The header of next says where the entries of s end.
func (l *Log) scrubSegment(s, next segment, pace func(n int) error) (Position, error) {
	header := foundSegment{number: next.number, path: next.path}
	if header.readHeader(l.fsys) != nil {
		return 0, nil //nolint:nilerr // trimmed meanwhile, or out of descriptors: the next pass retries
	}
	end := header.info.previousEnd
	if !header.begun || end > s.length {
		return positionOf(s.number, 0), nil
	}
	f, err := l.fsys.Open(s.path)
	if err != nil {
		return positionOf(s.number, 0), nil //nolint:nilerr // unreadable counts as damaged
	}
	defer f.Close() //nolint:errcheck // read only
	r := bufio.NewReaderSize(io.NewSectionReader(f, segmentHeader, end-segmentHeader), scrubBuffer)
	seed := entrySeed(l.id, s.number)
	var paced int64
	for at := int64(segmentHeader); at < end; {
		size, ok := verifyEntry(r, seed, at)
		if !ok {
			return positionOf(s.number, at), nil
		}
		at += size
		if at-paced >= scrubBuffer || at == end {
			if err := pace(int(at - paced)); err != nil {
				return 0, err
			}
			paced = at
		}
	}
	return 0, nil
}

// verifyEntry consumes the entry at offset at from r and reports whether it is intact.
func verifyEntry(r *bufio.Reader, seed uint32, at int64) (size int64, ok bool) {
	next := func(n int64) ([]byte, bool) {
		b, err := r.Peek(int(n))
		_, _ = r.Discard(len(b)) // buffered: cannot fail
		return b, err == nil
	}
	b, ok := next(entryHead)
	if !ok {
		return 0, false
	}
	h, ok := decodeHead(b, seed, at)
	sum := uint32(0)
	for left := h.length; ok && left > 0; left -= scrubBuffer {
		b, ok = next(min(left, scrubBuffer))
		sum = crc32.Update(sum, castagnoli, b)
	}
	if !ok || sum != h.payloadSum {
		return 0, false
	}
	if b, ok = next(entryFoot); !ok {
		return 0, false
	}
	start, stream, ok := decodeFoot(b, seed, at+entryHead+h.length)
	return entrySize + h.length, ok && start == at && stream == h.stream
}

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
