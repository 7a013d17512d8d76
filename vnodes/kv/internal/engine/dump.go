package engine

import (
	"encoding/binary"
	"hash/crc64"
	"math"
	"strconv"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func (c call) dump() codec.Reply {
	if e := c.key(); e.exists && c.spend(e.size()) {
		return bulk(e.payload())
	}
	return null
}

// parseRestore reads [REPLACE] [ABSTTL] [IDLETIME s|FREQ n]. The last two concern eviction, and have no effect.
func parseRestore(args codec.Step) (replace, absolute bool, problem string) {
	for hint := ""; len(args) > 0; args = args[1:] {
		switch option := lower(args[0]); {
		case option == "replace":
			replace = true
		case option == "absttl":
			absolute = true
		case option != "idletime" && option != "freq", len(args) == 1, hint != "" && hint != option:
			return false, false, Syntax
		default:
			hint = option
			args = args[1:]
			switch n, ok := Integer(args[0]); {
			case !ok:
				return false, false, NotInteger
			case hint == "idletime" && n < 0:
				return false, false, "ERR Invalid IDLETIME value, must be >= 0"
			case hint == "freq" && (n < 0 || n > math.MaxUint8):
				return false, false, "ERR Invalid FREQ value, must be >= 0 and <= 255"
			}
		}
	}
	return replace, absolute, ""
}

// restore is RESTORE key milliseconds payload [option …].
func (c call) restore() codec.Reply {
	replace, absolute, problem := parseRestore(c.args[4:])
	if problem != "" {
		return failure(problem)
	}
	if err := codec.CheckKey(codec.DefaultBucket, c.args[1]); err != nil {
		return refusal(err)
	}
	e := c.key()
	at, ok := Integer(c.args[2])
	switch {
	case e.exists && !replace:
		return failure("BUSYKEY Target key name already exists.")
	case !ok:
		return failure(NotInteger)
	case at < 0:
		return failure("ERR Invalid TTL value, must be >= 0")
	case at > 0 && !absolute:
		at = min(at, math.MaxInt64-c.now()) + c.now()
	}
	v, problem := parsePayload(c.args[3])
	v.Expires = uint64(at)
	c.hold(len(v.Value))
	switch {
	case problem != "":
		return failure(problem)
	case at == 0 || at > c.now():
		c.store(e, v, "restore")
	case e.exists:
		c.delete(e, "del")
	}
	return OK
}

// The payload of DUMP and RESTORE is a value in Redis' RDB format. Its trailer is little-endian.
//
//	u8 type | value | u16 version | u64 CRC of all before
const (
	rdbString   = 0
	rdbHash     = 4  // length n | n × (string name | string value)
	rdbListpack = 16 // a string that holds the names and values of a hash as a listpack
	rdbVersion  = 10
	rdbTrailer  = 10
)

var rdbTable = crc64.MakeTable(0x95ac9329ac4bc9b5)

// rdbSum is CRC-64/Jones, without the inversions of package crc64.
func rdbSum(b []byte) uint64 { return ^crc64.Update(^uint64(0), rdbTable, b) }

func appendRDBLength(dst []byte, n int) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<14:
		return append(dst, 0x40|byte(n>>8), byte(n))
	}
	return binary.BigEndian.AppendUint32(append(dst, 0x80), uint32(n))
}

func appendRDBString(dst, s []byte) []byte { return append(appendRDBLength(dst, len(s)), s...) }

// payload returns the dump of e, which exists.
func (e *entry) payload() (b []byte) {
	if e.hash == nil {
		b = appendRDBString([]byte{rdbString}, e.value)
	} else {
		b = appendRDBLength([]byte{rdbHash}, e.hash.len())
		for _, f := range e.hash.all() {
			b = appendRDBString(appendRDBString(b, f.Name), f.Value)
		}
	}
	b = binary.LittleEndian.AppendUint16(b, rdbVersion)
	return binary.LittleEndian.AppendUint64(b, rdbSum(b))
}

// parsePayload reads the dump of a string or hash.
func parsePayload(b []byte) (v codec.Envelope, problem string) {
	end := len(b) - rdbTrailer
	if end < 0 || binary.LittleEndian.Uint16(b[end:]) > rdbVersion || binary.LittleEndian.Uint64(b[end+2:]) != rdbSum(b[:end+2]) {
		return v, "ERR DUMP payload version or checksum are wrong"
	}
	r := rdbReader{rest: b[:end], room: codec.MaxValue}
	var h codec.Hash
	switch kind := r.byte(); kind {
	case rdbString:
		v.Value = r.string()
	case rdbHash:
		for n, size := r.length(r.byte()), 0; n > 0 && r.require(size <= codec.MaxHash); n-- {
			f := codec.Field{Name: r.string(), Value: r.string()}
			h = append(h, f)
			size += f.Size()
		}
	case rdbListpack:
		r.rest = r.string()
		h = r.listpack()
	default:
		r.require(false)
	}
	v.Hash = b[0] != rdbString
	if v.Hash && r.require(h.Check() == nil) {
		v.Value = codec.AppendHash(nil, h)
	}
	if r.failed {
		return v, "ERR Bad data format: only a string of up to 8 MiB or a hash of up to 4 MiB can be restored"
	}
	return v, ""
}

// rdbReader reads fields in turn. After a failure nothing is left, and all fields are zero.
type rdbReader struct {
	rest   []byte
	room   uint64 // bytes that further strings may have
	failed bool
}

func (r *rdbReader) require(ok bool) bool {
	if !ok {
		*r = rdbReader{failed: true}
	}
	return !r.failed
}

func (r *rdbReader) bytes(n uint64) (b []byte) {
	if r.require(n <= uint64(len(r.rest))) {
		b, r.rest = r.rest[:n:n], r.rest[n:]
	}
	return b
}

func (r *rdbReader) byte() byte { return byte(r.unsigned(1)) }

// unsigned reads a little-endian number of n bytes.
func (r *rdbReader) unsigned(n uint64) (v uint64) {
	for i, b := range r.bytes(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

// decimal returns a signed number of the given width as text.
func decimal(v, bits uint64) []byte {
	return strconv.AppendInt(nil, int64(v)<<(64-bits)>>(64-bits), 10)
}

// length reads the rest of a length that begins with first.
func (r *rdbReader) length(first byte) (n uint64) {
	switch {
	case first < 0x40:
		return uint64(first)
	case first < 0x80:
		return uint64(first&0x3f)<<8 | uint64(r.byte())
	}
	r.require(first == 0x80)
	for _, b := range r.bytes(4) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *rdbReader) string() []byte {
	const int8Form, compressed = 0xc0, 0xc3
	switch first := r.byte(); {
	case first < int8Form:
		return r.bytes(r.reserve(r.length(first)))
	case first < compressed:
		size := uint64(1) << (first - int8Form)
		return decimal(r.unsigned(size), 8*size)
	default:
		r.require(first == compressed)
		packed := r.length(r.byte())
		size := r.reserve(r.length(r.byte()))
		s, ok := unpackLZF(r.bytes(packed), int(size))
		r.require(ok)
		return s
	}
}

// reserve returns n, or 0 if there is no room for as many more bytes.
func (r *rdbReader) reserve(n uint64) uint64 {
	if !r.require(n <= r.room) {
		return 0
	}
	r.room -= n
	return n
}

// unpackLZF expands runs of literal bytes and references to earlier ones, to exactly size bytes.
func unpackLZF(packed []byte, size int) (out []byte, ok bool) {
	r := rdbReader{rest: packed}
	for len(r.rest) > 0 && len(out) <= size {
		control := int(r.byte())
		n := control >> 5
		if n == 0 {
			out = append(out, r.bytes(uint64(control+1))...)
			continue
		}
		if n == 7 {
			n += int(r.byte())
		}
		back := (control&0x1f)<<8 + int(r.byte()) + 1
		for i := 0; i < n+2 && r.require(back <= len(out)); i++ {
			out = append(out, out[len(out)-back])
		}
	}
	return out, !r.failed && len(out) == size
}

// listpack reads all that is left as the names and values of a hash.
//
//	u32 bytes | u16 elements | elements, each followed by its size in groups of seven bits | 0xff
func (r *rdbReader) listpack() (h codec.Hash) {
	const head, end = 6, 0xff
	r.bytes(head)
	for size := 0; len(r.rest) > 1 && r.require(size <= codec.MaxHash); {
		f := codec.Field{Name: r.element(), Value: r.element()}
		h = append(h, f)
		size += f.Size()
	}
	r.require(r.byte() == end)
	return h
}

func (r *rdbReader) element() (b []byte) {
	before := len(r.rest)
	switch first := uint64(r.byte()); {
	case first < 0x80:
		b = decimal(first, 8)
	case first < 0xc0:
		b = r.bytes(first & 0x3f)
	case first < 0xe0:
		b = decimal(first<<8|r.unsigned(1), 13)
	case first < 0xf0:
		b = r.bytes(first&0x0f<<8 | r.unsigned(1))
	case first == 0xf0:
		b = r.bytes(r.unsigned(4))
	case r.require(first <= 0xf4):
		size := [...]uint64{2, 3, 4, 8}[first-0xf1]
		b = decimal(r.unsigned(size), 8*size)
	}
	size := before - len(r.rest)
	for _, least := range [...]int{0, 1 << 7, 1<<14 - 1, 1<<21 - 1} {
		if size >= least {
			r.byte()
		}
	}
	return b
}
