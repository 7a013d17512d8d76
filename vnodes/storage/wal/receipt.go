package wal

import "encoding/binary"

// A log cannot tell from its own files that its end is missing. Without its newest segment, or with that cut short, it
// looks like one that a crash has ended earlier. So its owner keeps a receipt in another file, and passes that to Open:
//
//	log id 16 | position up to which the log was durable u64 | length of that position's segment u64
//
// The log only grows, so a receipt that is out of date finds less, but never raises a false alarm.
type receipt struct {
	log     ID
	durable Position
	length  int64
}

const receiptSize = 16 + 8 + 8

// Receipt returns a value for Options.Receipt that says how far the log is durable now.
func (l *Log) Receipt() []byte {
	durable := l.Durable()
	var length int64
	for _, s := range l.segments() {
		if s.number == durable.Segment() {
			length = s.length
		}
	}
	b := append(make([]byte, 0, receiptSize), l.id[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(durable))
	return binary.BigEndian.AppendUint64(b, uint64(length))
}

// parseReceipt returns the zero receipt, which promises nothing, unless b is one of the log with that id.
func parseReceipt(b []byte, log ID) receipt {
	if len(b) != receiptSize || ID(b) != log {
		return receipt{}
	}
	return receipt{log, Position(binary.BigEndian.Uint64(b[16:])), int64(binary.BigEndian.Uint64(b[24:]))}
}

// lacksEnd reports whether the last segment, whose bytes are b and whose entries end at end, had more entries.
func (p *receipt) lacksEnd(s *foundSegment, b []byte, seed uint32, end int64) bool {
	switch {
	case s.number != p.durable.Segment():
		return false
	case end < p.durable.offset():
		return true
	case s.length >= p.length:
		return false
	case end+entryHead > s.length:
		return true
	}
	_, begun := decodeHead(b[end:end+entryHead], seed, end) // else only unused space was cut off
	return begun
}
