package script

import (
	"encoding/binary"
	"math"

	"github.com/ringcore/ringcore/vnodes/kv/internal/lua"
)

// msgpackLibrary is Redis' cmsgpack. It knows neither the binary nor the extension types.
func msgpackLibrary() []lua.Member {
	return []lua.Member{
		lua.Def("pack", msgpackPack),
		lua.Def("unpack", func(c lua.Call) []lua.Value { return msgpackUnpack(c, 0, 0) }),
		lua.Def("unpack_one", func(c lua.Call) []lua.Value { return msgpackUnpack(c, 1, c.OptInt(2, 0)) }),
		lua.Def("unpack_limit", func(c lua.Call) []lua.Value { return msgpackUnpack(c, c.Int(2), c.OptInt(3, 0)) }),
		lua.Def("_NAME", "cmsgpack"),
		lua.Def("_VERSION", "lua-cmsgpack 0.4.0"),
	}
}

// The first bytes of MessagePack's values. Each of the sized types is followed by those of twice its size.
const (
	mpFixMap   = 0x80
	mpFixArray = 0x90
	mpFixStr   = 0xa0
	mpNil      = 0xc0
	mpFalse    = 0xc2
	mpTrue     = 0xc3
	mpFloat32  = 0xca
	mpFloat64  = 0xcb
	mpUint8    = 0xcc
	mpInt8     = 0xd0
	mpStr8     = 0xd9
	mpArray16  = 0xdc
	mpMap16    = 0xde
	mpNegative = 0xe0
)

type packer struct {
	lua.Call
	out *lua.Buffer
}

func msgpackPack(c lua.Call) []lua.Value {
	const maxDepth = 16
	c.Require(len(c.Args) > 0, 0, "MessagePack pack needs input.")
	c.Require(2*len(c.Args) <= lua.MaxValues, 0, "Too many arguments for MessagePack pack.")
	p := packer{c, c.NewBuffer()}
	for _, v := range c.Args {
		p.value(v, maxDepth)
	}
	return lua.Values(p.out.String())
}

// fixed adds a type and the low size bytes of n.
func (p packer) fixed(kind byte, size int, n uint64) {
	p.out.AddBytes(kind)
	p.out.AddBytes(binary.BigEndian.AppendUint64(nil, n)[8-size:]...)
}

// sized adds n in the smallest type, from the given one on, that holds magnitude.
func (p packer) sized(kind byte, size int, n, magnitude uint64) {
	for size < 8 && magnitude>>(8*size) != 0 {
		kind++
		size *= 2
	}
	p.fixed(kind, size, n)
}

// length adds the head of a string, array or map. Up to most, its length is part of the type.
func (p packer) length(n int, short byte, most int, long byte, size int) {
	if n <= most {
		p.out.AddBytes(short | byte(n))
	} else {
		p.sized(long, size, uint64(n), uint64(n))
	}
}

// value adds v. What is too deep or has no encoding becomes nil.
func (p packer) value(v lua.Value, depth int) {
	switch v := v.(type) {
	case bool:
		if v {
			p.out.AddBytes(mpTrue)
		} else {
			p.out.AddBytes(mpFalse)
		}
	case float64:
		p.number(v)
	case string:
		p.length(len(v), mpFixStr, 31, mpStr8, 1)
		p.out.Add(v)
	case *lua.Table:
		p.table(v, depth)
	default:
		p.out.AddBytes(mpNil)
	}
}

func (p packer) number(x float64) {
	switch n := lua.Int64(x); {
	case float64(n) != x && float64(float32(x)) == x:
		p.fixed(mpFloat32, 4, uint64(math.Float32bits(float32(x))))
	case float64(n) != x:
		p.fixed(mpFloat64, 8, math.Float64bits(x))
	case n >= -32 && n <= math.MaxInt8:
		p.out.AddBytes(byte(n))
	case n > 0:
		p.sized(mpUint8, 1, uint64(n), uint64(n))
	default:
		p.sized(mpInt8, 1, uint64(n), uint64(^n)<<1)
	}
}

// table adds an array if the keys of t are 1 to n, and otherwise a map.
func (p packer) table(t *lua.Table, depth int) {
	if depth == 0 {
		p.out.AddBytes(mpNil)
		return
	}
	count := 0
	highest := 0
	indices := true
	for key := range p.Pairs(t) {
		n, _ := key.(float64)
		count++
		highest = max(highest, lua.Int32(n))
		indices = indices && n > 0 && float64(lua.Int32(n)) == n
	}
	if indices && highest == count {
		p.length(count, mpFixArray, 15, mpArray16, 2)
		for i := range count {
			p.value(t.At(i+1), depth-1)
		}
		return
	}
	p.length(count, mpFixMap, 15, mpMap16, 2)
	for key, v := range p.Pairs(t) {
		p.value(key, depth-1)
		p.value(v, depth-1)
	}
}

type unpacker struct {
	lua.Call
	rest string
}

// msgpackUnpack returns the next offset and up to limit values. If both numbers are 0, it returns only
// the values, and all of them.
func msgpackUnpack(c lua.Call, limit, offset int) (values []lua.Value) {
	data := c.String(1)
	all := limit == 0 && offset == 0
	switch {
	case limit < 0 || offset < 0:
		c.Fail("Invalid request to unpack with offset of %d and limit of %d.", offset, len(data))
	case offset > len(data):
		c.Fail("Start offset %d greater than input length %d.", offset, len(data))
	}
	u := &unpacker{c, data[offset:]}
	for u.rest != "" && (all || len(values) < limit) {
		values = append(values, u.value(len(values)))
	}
	switch {
	case all:
		return values
	case u.rest == "":
		return append(lua.Values(-1.0), values...)
	}
	return append(lua.Values(float64(len(data)-len(u.rest))), values...)
}

func (u *unpacker) take(n uint64) string {
	if n > uint64(len(u.rest)) {
		u.Fail("Missing bytes in input.")
	}
	s := u.rest[:n]
	u.rest = u.rest[n:]
	return s
}

func (u *unpacker) unsigned(size uint64) (n uint64) {
	for _, b := range []byte(u.take(size)) {
		n = n<<8 | uint64(b)
	}
	return n
}

// value reads a value while held others wait, which bounds the depth.
func (u *unpacker) value(held int) lua.Value {
	kind := u.take(1)[0]
	u.RequireRoom(held+1, "too many return values at once; use unpack_one or unpack_limit instead.")
	switch {
	case kind < mpFixMap || kind >= mpNegative:
		return float64(int8(kind))
	case kind < mpFixArray:
		return u.table(uint64(kind-mpFixMap), true, held)
	case kind < mpFixStr:
		return u.table(uint64(kind-mpFixArray), false, held)
	case kind < mpNil:
		return u.take(uint64(kind - mpFixStr))
	case kind == mpNil:
		return nil
	case kind == mpFalse || kind == mpTrue:
		return kind == mpTrue
	case kind == mpFloat32:
		return float64(math.Float32frombits(uint32(u.unsigned(4))))
	case kind == mpFloat64:
		return math.Float64frombits(u.unsigned(8))
	case kind-mpUint8 < 4:
		return float64(int64(u.unsigned(1 << (kind - mpUint8)))) // Redis takes the highest bit for a sign
	case kind-mpInt8 < 4:
		size := uint64(1) << (kind - mpInt8)
		return float64(int64(u.unsigned(size)<<(64-8*size)) >> (64 - 8*size))
	case kind-mpStr8 < 3:
		return u.take(u.unsigned(1 << (kind - mpStr8)))
	case kind-mpArray16 < 2:
		return u.table(u.unsigned(2<<(kind-mpArray16)), false, held)
	case kind-mpMap16 < 2:
		return u.table(u.unsigned(2<<(kind-mpMap16)), true, held)
	}
	u.Fail("Bad data format in input.")
	return nil
}

func (u *unpacker) table(n uint64, keyed bool, held int) *lua.Table {
	if !keyed {
		u.RequireRoom(held+2, "in function mp_decode_to_lua_array")
	}
	t := u.NewTable(0, 0)
	for i := range n {
		var key lua.Value = float64(i + 1)
		if keyed {
			key = u.value(held + 1)
		}
		u.Set(t, key, u.value(held+2))
	}
	return t
}
