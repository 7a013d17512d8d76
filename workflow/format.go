package workflow

import (
	"encoding/binary"
)

// The formats of a step. Numbers are big-endian, and a text is a uvarint length and that many bytes:
//
//	both: format u8 | kind u8 | progress u8 | began u64 | ended u64 | due u64 | digest u32 | …
//	1:    … len(name) u32 | len(key) u32 | name | key | rest: value
//	2:    … ticket u32 | argsSize u32 | texts: name, bucket, key, value, additions
//
// The additions are usually empty. Else they are the text idName, and then the fields of later releases.
// A step of format 2 says where it ends, so several can share a record.
const (
	format1  = 1
	format2  = 2
	stepHead = 39
)

// journalCapability says that all members read format 2. A run keeps the format with which it has begun, until a Restart.
const journalCapability = "workflow-journal"

func (s *step) format() byte {
	if s.ticket == 0 {
		return format1
	}
	return format2
}

func (s *step) encode() []byte {
	b := make([]byte, 0, stepHead+16+len(s.name)+len(s.bucket)+len(s.key)+len(s.value))
	b = append(b, s.format(), byte(s.kind), byte(s.progress))
	for _, t := range []int64{s.began, s.ended, s.due} {
		b = binary.BigEndian.AppendUint64(b, uint64(t))
	}
	b = binary.BigEndian.AppendUint32(b, s.digest)
	if s.format() == format1 {
		b = binary.BigEndian.AppendUint32(b, uint32(len(s.name)))
		b = binary.BigEndian.AppendUint32(b, uint32(len(s.key)))
		b = append(b, s.name...)
		b = append(b, s.key...)
		return append(b, s.value...)
	}
	b = binary.BigEndian.AppendUint32(b, s.ticket)
	b = binary.BigEndian.AppendUint32(b, uint32(s.argsSize))
	for _, text := range [][]byte{[]byte(s.name), []byte(s.bucket), []byte(s.key), s.value, s.additions()} {
		b = binary.AppendUvarint(b, uint64(len(text)))
		b = append(b, text...)
	}
	return b
}

func (s *step) additions() []byte {
	if s.idName == "" && len(s.more) == 0 {
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(len(s.idName)))
	b = append(b, s.idName...)
	return append(b, s.more...)
}

// cutText splits b after its first text.
func cutText(b []byte) (text, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n:][:size], b[n:][size:], true
}

// parseStep returns nil if b is no step of a known format. The step keeps parts of b.
func parseStep(index int, b []byte) *step {
	if len(b) < stepHead || kind(b[1]) >= kinds || progress(b[2]) > failed {
		return nil
	}
	s := &step{
		index:    index,
		target:   target{kind: kind(b[1])},
		progress: progress(b[2]),
		began:    int64(binary.BigEndian.Uint64(b[3:])),
		ended:    int64(binary.BigEndian.Uint64(b[11:])),
		due:      int64(binary.BigEndian.Uint64(b[19:])),
		digest:   binary.BigEndian.Uint32(b[27:]),
	}
	switch b[0] {
	case format1:
		return parseFormat1(s, b)
	case format2:
		return parseFormat2(s, b)
	}
	return nil
}

func parseFormat1(s *step, b []byte) *step {
	nameEnd := stepHead + uint64(binary.BigEndian.Uint32(b[31:]))
	keyEnd := nameEnd + uint64(binary.BigEndian.Uint32(b[35:]))
	if keyEnd > uint64(len(b)) {
		return nil
	}
	s.name = string(b[stepHead:nameEnd])
	s.key = string(b[nameEnd:keyEnd])
	s.value = b[keyEnd:]
	return s
}

func parseFormat2(s *step, b []byte) *step {
	s.ticket = binary.BigEndian.Uint32(b[31:])
	s.argsSize = int(binary.BigEndian.Uint32(b[35:]))
	var texts [5][]byte
	rest := b[stepHead:]
	for i := range texts {
		var ok bool
		if texts[i], rest, ok = cutText(rest); !ok {
			return nil
		}
	}
	if s.ticket == 0 || len(rest) > 0 {
		return nil
	}
	s.name = string(texts[0])
	s.bucket = string(texts[1])
	s.key = string(texts[2])
	s.value = texts[3]
	if additions := texts[4]; len(additions) > 0 {
		idName, more, ok := cutText(additions)
		if !ok {
			return nil
		}
		s.idName = string(idName)
		s.more = append(s.more, more...)
	}
	return s
}
