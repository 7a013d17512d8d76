package script

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/vnodes/kv/internal/lua"
)

// structLibrary packs values as a C program on x86-64 lays them out.
func structLibrary() []lua.Member {
	return []lua.Member{lua.Def("pack", structPack), lua.Def("unpack", structUnpack), lua.Def("size", structSize)}
}

// structField is an option of a format that stands for data.
type structField struct {
	option    byte
	size      int // 0 for a string of any length
	alignment int
	bigEndian bool
}

// padding returns how many bytes precede f at an offset.
func (f structField) padding(offset int) int {
	if f.size == 0 || f.option == 'c' {
		return 0
	}
	n := min(f.size, f.alignment)
	return (n - offset&(n-1)) & (n - 1)
}

// structFields parses the format as it goes. With lenient, it skips unknown letters and digits.
func structFields(c lua.Call, format string, lenient bool) iter.Seq[structField] {
	const maxInteger, maxAlignment = 32, 8
	format = lua.CString(format)
	number := func(otherwise int) int {
		rest := strings.TrimLeft(format, "0123456789")
		if rest == format {
			return otherwise
		}
		n, err := strconv.ParseInt(format[:len(format)-len(rest)], 10, 32)
		format = rest
		if err != nil {
			c.Fail("integral size overflow")
		}
		return int(n)
	}
	return func(yield func(structField) bool) {
		for f := (structField{alignment: 1}); format != ""; {
			c.Charge(0)
			f.option = format[0]
			format = format[1:]
			switch f.option {
			case 'b', 'B', 'x':
				f.size = 1
			case 'h', 'H':
				f.size = 2
			case 'f':
				f.size = 4
			case 'l', 'L', 'T', 'd':
				f.size = 8
			case 's':
				f.size = 0
			case 'c':
				f.size = number(1)
			case 'i', 'I':
				f.size = number(4)
				if f.size > maxInteger {
					c.Fail("integral size %d is larger than limit of %d", f.size, maxInteger)
				}
			case '<', '>':
				f.bigEndian = f.option == '>'
				continue
			case '!':
				f.alignment = number(maxAlignment)
				if f.alignment == 0 || f.alignment&(f.alignment-1) != 0 {
					c.Fail("alignment %d is not a power of 2", f.alignment)
				}
				continue
			default:
				alphanumeric := f.option-'0' <= 9 || f.option|('a'-'A')-'a' <= 'z'-'a'
				c.Require(f.option == ' ' || lenient && alphanumeric, 1, "invalid format option '"+string([]byte{f.option})+"'")
				continue
			}
			if !yield(f) {
				return
			}
		}
	}
}

// encode returns the low bytes of n. Beyond eight they are zero.
func (f structField) encode(n uint64) []byte {
	b := make([]byte, max(f.size, 8))
	binary.LittleEndian.PutUint64(b, n)
	b = b[:f.size]
	if f.bigEndian {
		slices.Reverse(b)
	}
	return b
}

// decode returns the number at the start of data.
func (f structField) decode(data string) float64 {
	b := []byte(data[:f.size])
	if f.bigEndian {
		slices.Reverse(b)
	}
	n := binary.LittleEndian.Uint64(append(b, make([]byte, 8)...))
	switch f.option {
	case 'f':
		return float64(math.Float32frombits(uint32(n)))
	case 'd':
		return math.Float64frombits(n)
	case 'b', 'h', 'i', 'l':
		if sign := ^uint64(0) << ((8*f.size - 1) & 63); n&sign != 0 {
			n |= sign
		}
		return float64(int64(n))
	}
	return float64(n)
}

func structPack(c lua.Call) []lua.Value {
	format := c.String(1)
	out := c.NewBuffer()
	arg := 1
	c.Args = append(slices.Clip(c.Args), nil) // Redis calls a missing argument nil
	for f := range structFields(c, format, false) {
		out.AddBytes(make([]byte, f.padding(len(out.String())))...)
		if f.option == 'x' {
			out.AddBytes(0)
			continue
		}
		arg++
		switch f.option {
		case 'f':
			out.AddBytes(f.encode(uint64(math.Float32bits(float32(c.Number(arg)))))...)
		case 'd':
			out.AddBytes(f.encode(math.Float64bits(c.Number(arg)))...)
		case 's':
			out.Add(c.String(arg))
			out.AddBytes(0)
		case 'c':
			s := c.String(arg)
			c.Require(len(s) >= f.size, arg+1, "string too short")
			if f.size > 0 {
				s = s[:f.size]
			}
			out.Add(s)
		default:
			out.AddBytes(f.encode(lua.Uint64(c.Number(arg)))...)
		}
	}
	return lua.Values(out.String())
}

func structUnpack(c lua.Call) (values []lua.Value) {
	format := c.String(1)
	data := c.String(2)
	start := c.OptLong(3, 1)
	c.Require(start != 0, 3, "offset must be 1 or greater")
	at := uint64(start - 1) // a negative offset is beyond the end
	require := func(size uint64) {
		c.Require(size <= uint64(len(data)) && at <= uint64(len(data))-size, 2, "data string too short")
	}
	for f := range structFields(c, format, false) {
		size := uint64(f.size)
		padding := uint64(f.padding(int(at)))
		require(padding + size)
		at += padding
		c.RequireRoom(len(values)+2, "too many results")
		switch f.option {
		case 'x':
		case 'c':
			if size == 0 {
				values, size = popSize(c, values)
				require(size)
			}
			values = append(values, data[at:at+size])
		case 's':
			s, _, ok := strings.Cut(data[at:], "\x00")
			if !ok {
				c.Fail("unfinished string in data")
			}
			values = append(values, s)
			size = uint64(len(s) + 1)
		default:
			values = append(values, f.decode(data[at:]))
		}
		at += size
	}
	return append(values, float64(int64(at+1)))
}

// popSize removes the last value, which is the size of a c0.
func popSize(c lua.Call, values []lua.Value) (rest []lua.Value, size uint64) {
	if last := len(values) - 1; last >= 0 {
		if n, ok := lua.ToNumber(values[last]); ok {
			return values[:last], lua.Uint64(n)
		}
	}
	c.Fail("format 'c0' needs a previous size")
	return nil, 0
}

func structSize(c lua.Call) []lua.Value {
	size := 0
	for f := range structFields(c, c.String(1), true) {
		c.Require(f.option != 's', 1, "option 's' has no fixed size")
		c.Require(f.option != 'c' || f.size > 0, 1, "option 'c0' has no fixed size")
		size += f.padding(size) + f.size
	}
	return lua.Values(float64(size))
}
