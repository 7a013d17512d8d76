package engine

import (
	"bytes"
	"cmp"
	"crypto/subtle"
	"encoding/binary"
	"math/big"
	"math/bits"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Bit 0 of a string is the most significant one of its first byte. Bits beyond its end read as 0.

const (
	badOffset = "ERR bit offset is not an integer or out of range"
	maxOffset = 1<<32 - 1 // the largest that Redis accepts; a write is limited by codec.MaxValue
)

func bitOffset(arg []byte) (int64, bool) {
	n, ok := Integer(arg)
	return n, ok && n >= 0 && n <= maxOffset
}

func bitAt(b []byte, offset int64) uint64 {
	if offset/8 >= int64(len(b)) {
		return 0
	}
	return uint64(b[offset/8]>>(7-offset%8)) & 1
}

func setBitAt(b []byte, offset int64, bit uint64) {
	shift := 7 - offset%8
	b[offset/8] = b[offset/8]&^(1<<shift) | byte(bit)<<shift
}

func (c call) getbit() codec.Reply {
	offset, ok := bitOffset(c.args[2])
	switch {
	case !ok:
		return failure(badOffset)
	case c.key().hash != nil:
		return failure(WrongType)
	}
	return flag(bitAt(c.key().value, offset) == 1)
}

func (c call) setbit() codec.Reply {
	offset, ok := bitOffset(c.args[2])
	bit, isBit := Integer(c.args[3])
	switch {
	case !ok:
		return failure(badOffset)
	case !isBit || bit&^1 != 0:
		return failure("ERR bit is not an integer or out of range")
	}
	e := c.key()
	grown, problem := c.edit(e, offset/8+1)
	if problem != "" {
		return failure(problem)
	}
	old := bitAt(e.value, offset)
	if grown || old != uint64(bit) {
		setBitAt(e.value, offset, uint64(bit))
		c.changed(e, "setbit")
	}
	return flag(old == 1)
}

// bitRange is the bits from first to last; empty if first is greater.
type bitRange struct {
	first, last int64
	reversed    bool // both ends count from the end, and are in the wrong order
}

// parseBitRange reads [start [end [BYTE|BIT]]] for a value of n bytes.
func parseBitRange(args codec.Step, n int) (r bitRange, problem string) {
	ends := [2]int64{0, -1}
	width := int64(8)
	for i, arg := range args[:min(len(args), 2)] {
		var ok bool
		if ends[i], ok = Integer(arg); !ok {
			return r, NotInteger
		}
	}
	r.reversed = ends[1] < ends[0] && ends[0] < 0
	if len(args) > 2 && lower(args[2]) == "bit" {
		width = 1
	} else if len(args) > 2 && lower(args[2]) != "byte" {
		return r, Syntax
	}
	units := int64(n) * 8 / width
	first := min(fromEnd(ends[0], units), units)
	last := min(fromEnd(ends[1], units), units-1)
	r.first = first * width
	r.last = (last+1)*width - 1
	return r, ""
}

// bitcount is BITCOUNT key [start end [BYTE|BIT]].
func (c call) bitcount() codec.Reply {
	e := c.key()
	switch {
	case !e.exists:
		return integer(0)
	case len(c.args) == 3 || len(c.args) > 5:
		return failure(Syntax)
	}
	r, problem := parseBitRange(c.args[2:], len(e.value))
	switch {
	case r.reversed:
		return integer(0)
	case problem != "":
		return failure(problem)
	}
	count := 0
	for at := r.first; at <= r.last; {
		word, n := r.word(e.value, at)
		count += bits.OnesCount64(word)
		at += n
	}
	c.spend(int(r.last-r.first) / 8)
	return integer(count)
}

// word returns the next n bits of r from at: 64 if they are aligned, else one.
func (r bitRange) word(b []byte, at int64) (word uint64, n int64) {
	if at%8 == 0 && at+63 <= r.last {
		return binary.BigEndian.Uint64(b[at/8:]), 64
	}
	return bitAt(b, at) << 63, 1
}

// bitpos is BITPOS key bit [start [end [BYTE|BIT]]].
func (c call) bitpos() codec.Reply {
	bit, ok := Integer(c.args[2])
	switch {
	case !ok:
		return failure(NotInteger)
	case bit&^1 != 0:
		return failure("ERR The bit argument must be 1 or 0.")
	}
	e := c.key()
	switch {
	case !e.exists:
		return integer(-bit)
	case e.hash != nil:
		return failure(WrongType)
	case len(c.args) > 6:
		return failure(Syntax)
	}
	r, problem := parseBitRange(c.args[3:], len(e.value))
	if len(c.args) == 6 { // Redis reads the unit before the end
		_, first := parseBitRange(codec.Step{c.args[3], c.args[3], c.args[5]}, 0)
		problem = cmp.Or(first, problem)
	}
	if problem != "" {
		return failure(problem)
	}
	at := r.find(e.value, bit)
	c.spend(int(at-r.first) / 8)
	if open := len(c.args) < 5 && r.first <= r.last; at > r.last && (bit == 1 || !open) { // an open range ends in zeros
		return integer(-1)
	}
	return integer(at)
}

// find returns the position of the first bit of r that is 1 or 0, or that after r.
func (r bitRange) find(b []byte, bit int64) int64 {
	for at := r.first; at <= r.last; {
		word, n := r.word(b, at)
		if bit == 0 {
			word = ^word
		}
		if before := int64(bits.LeadingZeros64(word)); before < n {
			return at + before
		}
		at += n
	}
	return r.last + 1
}

// bitop is BITOP AND|OR|XOR|NOT destination key ….
func (c call) bitop() codec.Reply {
	op := lower(c.args[1])
	sources := c.args[3:]
	size := 0
	switch {
	case op != "and" && op != "or" && op != "xor" && op != "not":
		return failure(Syntax)
	case op == "not" && len(sources) > 1:
		return failure("ERR BITOP NOT must be called with a single source key.")
	}
	for _, key := range sources {
		if c.get(key).hash != nil {
			return failure(WrongType)
		}
		size = max(size, len(c.get(key).value))
	}
	if size == 0 {
		if e := c.get(c.args[2]); e.exists {
			c.delete(e, "del")
		}
		return integer(0)
	}
	if !c.hold(size) {
		return null
	}
	result := make([]byte, size)
	for i := 0; i < len(sources) && c.spend(size); i++ {
		if value := c.get(sources[i]).value; i == 0 && op != "not" {
			copy(result, value)
		} else {
			combine(op, result, value)
		}
	}
	c.replace(c.args[2], result, 0)
	return integer(size)
}

// combine applies op to dst and src, which is padded with zeros.
func combine(op string, dst, src []byte) {
	switch op {
	case "and":
		for i, b := range src {
			dst[i] &= b
		}
		clear(dst[len(src):])
	case "or":
		for i, b := range src {
			dst[i] |= b
		}
	case "xor":
		subtle.XORBytes(dst, dst, src)
	case "not":
		for i, b := range src {
			dst[i] = ^b
		}
	}
}

// fieldOp is an operation of BITFIELD on one integer within a string.
type fieldOp struct {
	verb          string // get, set or incrby
	overflow      string // wrap, sat or fail
	signed        bool
	width, offset int64 // in bits
	operand       int64
}

// parseFieldOps reads the arguments of BITFIELD after the key.
func parseFieldOps(args codec.Step) (ops []fieldOp, problem string) {
	for overflow := "wrap"; len(args) > 0; {
		op := fieldOp{verb: lower(args[0]), overflow: overflow}
		n := map[string]int{"overflow": 2, "get": 3, "set": 4, "incrby": 4}[op.verb]
		if n == 0 || len(args) < n {
			return nil, Syntax
		}
		if op.verb != "overflow" {
			problem = op.parse(args[1:n])
			ops = append(ops, op)
		} else {
			overflow = lower(args[1])
		}
		if overflow != "wrap" && overflow != "sat" && overflow != "fail" {
			problem = "ERR Invalid OVERFLOW type specified"
		}
		if problem != "" {
			return nil, problem
		}
		args = args[n:]
	}
	return ops, ""
}

// parse reads type offset [operand].
func (op *fieldOp) parse(args codec.Step) (problem string) {
	kind := args[0][:min(len(args[0]), 1)]
	var ok bool
	op.signed = string(kind) == "i"
	op.width, ok = Integer(args[0][len(kind):])
	if !ok || op.width < 1 || op.width > 64 || !op.signed && (string(kind) != "u" || op.width == 64) {
		return "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
	}
	offset, inFields := bytes.CutPrefix(args[1], []byte("#"))
	if op.offset, ok = bitOffset(offset); inFields {
		op.offset *= op.width
	}
	if !ok || op.offset > maxOffset {
		return badOffset
	}
	if len(args) > 2 {
		if op.operand, ok = Integer(args[2]); !ok {
			return NotInteger
		}
	}
	return ""
}

// wrap returns the integer that the low bits of n stand for.
func (op *fieldOp) wrap(n int64) int64 {
	if unused := 64 - op.width; op.signed {
		return n << unused >> unused
	}
	return n & (1<<op.width - 1)
}

func (op *fieldOp) read(b []byte) int64 {
	var n uint64
	for i := range op.width {
		n = n<<1 | bitAt(b, op.offset+i)
	}
	return op.wrap(int64(n))
}

func (op *fieldOp) write(b []byte, n int64) {
	for i := range op.width {
		setBitAt(b, op.offset+i, uint64(n)>>(op.width-1-i)&1)
	}
}

// next returns what op makes of old; false if that overflows and must fail.
func (op *fieldOp) next(old int64) (int64, bool) {
	exact := big.NewInt(op.operand)
	wrapped := op.operand
	if op.verb == "incrby" {
		exact.Add(exact, big.NewInt(old))
		wrapped += old
	} else if !op.signed {
		exact.SetUint64(uint64(op.operand))
	}
	wrapped = op.wrap(wrapped)
	least, most := int64(0), int64(1)<<op.width-1
	if op.signed {
		least, most = -1<<(op.width-1), 1<<(op.width-1)-1
	}
	switch {
	case op.overflow == "wrap" || exact.Cmp(big.NewInt(wrapped)) == 0:
		return wrapped, true
	case exact.Sign() < 0:
		return least, op.overflow == "sat"
	}
	return most, op.overflow == "sat"
}

// bitfield is BITFIELD and BITFIELD_RO.
func (c call) bitfield() codec.Reply {
	ops, problem := parseFieldOps(c.args[2:])
	var size int64 // the length of value that the writes need
	for _, op := range ops {
		if op.verb != "get" {
			size = max(size, (op.offset+op.width+7)/8)
		}
	}
	switch {
	case problem != "":
		return failure(problem)
	case size > 0 && c.name == "bitfield_ro":
		return failure("ERR BITFIELD_RO only supports the GET subcommand")
	}
	e := c.key()
	changed := false
	if size > 0 {
		changed, problem = c.edit(e, size)
	} else if e.hash != nil {
		problem = WrongType
	}
	if problem != "" {
		return failure(problem)
	}
	replies := make([]codec.Reply, len(ops))
	for i, op := range ops {
		old := op.read(e.value)
		if op.verb == "get" {
			replies[i] = integer(old)
		} else if n, ok := op.next(old); ok {
			op.write(e.value, n)
			changed = changed || n != old
			if op.verb == "set" {
				n = old
			}
			replies[i] = integer(n)
		}
	}
	if changed {
		c.changed(e, "setbit")
	}
	return array(replies)
}
