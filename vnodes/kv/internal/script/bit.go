package script

import (
	"fmt"
	"math"
	"math/bits"
	"strings"

	"github.com/ringcore/ringcore/vnodes/kv/internal/lua"
)

// bitLibrary is LuaBitOp. Its results are signed integers of 32 bits.
func bitLibrary() []lua.Member {
	return []lua.Member{
		lua.Def("tobit", bitMap(func(x uint32) uint32 { return x })),
		lua.Def("bnot", bitMap(func(x uint32) uint32 { return ^x })),
		lua.Def("band", bitFold(func(x, y uint32) uint32 { return x & y })),
		lua.Def("bor", bitFold(func(x, y uint32) uint32 { return x | y })),
		lua.Def("bxor", bitFold(func(x, y uint32) uint32 { return x ^ y })),
		lua.Def("lshift", bitShift(func(x uint32, n int) uint32 { return x << n })),
		lua.Def("rshift", bitShift(func(x uint32, n int) uint32 { return x >> n })),
		lua.Def("arshift", bitShift(func(x uint32, n int) uint32 { return uint32(int32(x) >> n) })),
		lua.Def("rol", bitShift(bits.RotateLeft32)),
		lua.Def("ror", bitShift(func(x uint32, n int) uint32 { return bits.RotateLeft32(x, -n) })),
		lua.Def("bswap", bitMap(bits.ReverseBytes32)),
		lua.Def("tohex", bitToHex),
	}
}

// bitArgument rounds a number, by an addition that leaves it in the low bits of the mantissa.
func bitArgument(c lua.Call, i int) uint32 { return uint32(math.Float64bits(c.Number(i) + 3<<51)) }

func bitResult(x uint32) []lua.Value { return lua.Values(float64(int32(x))) }

func bitMap(op func(uint32) uint32) lua.Native {
	return func(c lua.Call) []lua.Value { return bitResult(op(bitArgument(c, 1))) }
}

func bitFold(op func(x, y uint32) uint32) lua.Native {
	return func(c lua.Call) []lua.Value {
		x := bitArgument(c, 1)
		for i := len(c.Args); i > 1; i-- {
			x = op(x, bitArgument(c, i))
		}
		return bitResult(x)
	}
}

func bitShift(op func(x uint32, n int) uint32) lua.Native {
	return func(c lua.Call) []lua.Value { return bitResult(op(bitArgument(c, 1), int(bitArgument(c, 2)%32))) }
}

// bitToHex returns the last digits of a number. A negative count asks for capitals.
func bitToHex(c lua.Call) []lua.Value {
	const all = 8
	text := fmt.Sprintf("%08x", bitArgument(c, 1))
	n := int64(all)
	if len(c.Args) > 1 {
		n = int64(int32(bitArgument(c, 2)))
	}
	if n < 0 {
		text = strings.ToUpper(text)
		n = -n
	}
	return lua.Values(text[all-min(n, all):])
}
