package lua

import (
	"fmt"
	"hash/maphash"
	"math"
	"strconv"
	"strings"

	glua "github.com/yuin/gopher-lua"
)

// Value is nil, a bool, a float64, a string, a *Table, a *Function or [Null]. Go's == is Lua's rawequal.
type Value = any

// Null is the only userdata: cjson.null.
type Null struct{}

// Function is a Lua closure or a function of a library.
type Function = glua.LFunction

// Native is a function of a library.
type Native = func(Call) []Value

// export converts a value of the interpreter for the libraries.
func (m *Machine) export(v glua.LValue) Value {
	switch v := v.(type) {
	case glua.LString:
		return string(v)
	case glua.LNumber:
		return float64(v)
	case glua.LBool:
		return bool(v)
	case *glua.LTable:
		return m.table(v)
	case *glua.LFunction:
		return v
	case *glua.LUserData:
		return Null{}
	}
	return nil
}

// raw undoes export.
func (m *Machine) raw(v Value) glua.LValue {
	switch v := v.(type) {
	case string:
		return glua.LString(v)
	case float64:
		return glua.LNumber(v)
	case bool:
		return glua.LBool(v)
	case *Table:
		return v.raw
	case *Function:
		return v
	case Null:
		return m.null
	}
	return glua.LNil
}

// Values returns its arguments, as the results of a Native.
func Values(v ...Value) []Value { return v }

// TypeName is Lua's type.
func TypeName(v Value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *Table:
		return "table"
	case *Function:
		return "function"
	}
	return "userdata"
}

// True reports whether v is neither nil nor false.
func True(v Value) bool {
	b, ok := v.(bool)
	return b || !ok && v != nil
}

// ToNumber converts a number or a numeral.
func ToNumber(v Value) (float64, bool) {
	if s, ok := v.(string); ok {
		return parseNumber(CString(s))
	}
	n, ok := v.(float64)
	return n, ok
}

// ToString converts a string or a number.
func ToString(v Value) (string, bool) {
	if n, ok := v.(float64); ok {
		return FormatNumber(n, 14), true
	}
	s, ok := v.(string)
	return s, ok
}

// Describe is tostring without metamethods.
func Describe(v Value) string {
	switch v := v.(type) {
	case nil:
		return "nil"
	case bool:
		return fmt.Sprint(v)
	case Null:
		return "userdata: (nil)"
	case *Table, *Function:
		return fmt.Sprintf("%s: 0x%012x", TypeName(v), identity(v)>>16)
	}
	s, _ := ToString(v)
	return s
}

var identitySeed = maphash.MakeSeed()

// identity stands for the address of a table or function, which scripts must not learn.
func identity(v Value) uint64 { return maphash.Comparable(identitySeed, v) }

// CString returns s up to its first zero byte, which is all that many of Redis' functions see of it.
func CString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

func first(values []Value) Value {
	if len(values) == 0 {
		return nil
	}
	return values[0]
}

const (
	spaces    = " \t\n\v\f\r"
	digits    = "0123456789"
	hexDigits = digits + "abcdefABCDEF"
)

// The sign of a NaN shows when it is printed. An invalid operation sets it on x86-64.
var (
	nan     = math.Float64frombits(0x7ff8 << 48)
	invalid = math.Float64frombits(0xfff8 << 48)
)

// parseNumber converts a numeral, which may have spaces around it.
func parseNumber(s string) (float64, bool) {
	n, rest, ok := ParseNumberPrefix(strings.TrimLeft(s, spaces))
	return n, ok && strings.TrimLeft(rest, spaces) == ""
}

// ParseNumberPrefix reads the longest number at the start of s, like C's strtod: decimal even with leading
// zeros, hexadecimal after 0x, inf or nan.
func ParseNumberPrefix(s string) (n float64, rest string, ok bool) {
	body, negative := parseSign(s)
	switch {
	case hasPrefixFold(body, "infinity"):
		n, rest = math.Inf(1), body[len("infinity"):]
	case hasPrefixFold(body, "inf"):
		n, rest = math.Inf(1), body[len("inf"):]
	case hasPrefixFold(body, "nan"):
		n, rest = nan, skipPayload(body[len("nan"):])
	case hasPrefixFold(body, "0x") && mantissa(body[2:], hexDigits) > 0:
		end := 2 + mantissa(body[2:], hexDigits)
		text := body[:end] + "p0" // strconv requires an exponent
		if e := exponent(body[end:], "p"); e > 0 {
			end += e
			text = body[:end]
		}
		n, _ = strconv.ParseFloat(text, 64) // out of range is infinite
		rest = body[end:]
	default:
		end := mantissa(body, digits)
		if end == 0 {
			return 0, s, false
		}
		end += exponent(body[end:], "e")
		n, _ = strconv.ParseFloat(body[:end], 64)
		rest = body[end:]
	}
	if negative {
		n = math.Copysign(n, -1)
	}
	return n, rest, true
}

func parseSign(s string) (rest string, negative bool) {
	if s != "" && (s[0] == '+' || s[0] == '-') {
		return s[1:], s[0] == '-'
	}
	return s, false
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// leading returns how many bytes at the start of s are in set.
func leading(s, set string) int { return len(s) - len(strings.TrimLeft(s, set)) }

// mantissa returns the length of the digits, with at most one point, at the start of s.
func mantissa(s, set string) int {
	n := leading(s, set)
	if fraction, ok := strings.CutPrefix(s[n:], "."); ok && n+leading(fraction, set) > 0 {
		n += 1 + leading(fraction, set)
	}
	return n
}

// exponent returns the length of the exponent at the start of s.
func exponent(s, mark string) int {
	if !hasPrefixFold(s, mark) {
		return 0
	}
	rest, _ := parseSign(s[1:])
	if n := leading(rest, digits); n > 0 {
		return len(s) - len(rest) + n
	}
	return 0
}

// skipPayload skips the (characters) that may follow nan.
func skipPayload(s string) string {
	if inner, ok := strings.CutPrefix(s, "("); ok {
		if rest, ok := strings.CutPrefix(strings.TrimLeft(inner, nameBytes), ")"); ok {
			return rest
		}
	}
	return s
}

// parseInteger converts a numeral in the given base like C's strtoul: a negative number wraps around.
func parseInteger(s string, base int) (float64, bool) {
	s, negative := parseSign(strings.Trim(s, spaces))
	if base == 16 && hasPrefixFold(s, "0x") {
		s = s[2:]
	}
	const lower, upper = "abcdefghijklmnopqrstuvwxyz", "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	letters := max(base-10, 0)
	if s == "" || leading(s, digits[:min(base, 10)]+lower[:letters]+upper[:letters]) < len(s) {
		return 0, false
	}
	n, overflow := strconv.ParseUint(s, base, 64)
	if negative && overflow == nil {
		n = -n
	}
	return float64(n), true
}

// FormatNumber is C's %g with the given precision.
func FormatNumber(n float64, precision int) string {
	if s := nonFinite(n); s != "" {
		return s
	}
	return strconv.FormatFloat(n, 'g', precision, 64)
}

// nonFinite returns C's text for an infinity or a NaN, and "" for any other number.
func nonFinite(n float64) (s string) {
	switch {
	case math.IsNaN(n):
		s = "nan"
	case math.IsInf(n, 0):
		s = "inf"
	default:
		return ""
	}
	if math.Signbit(n) {
		s = "-" + s
	}
	return s
}

// Int64 truncates n. What is out of range becomes the smallest integer, as on x86-64.
func Int64(n float64) int64 {
	if n >= -(1<<63) && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

// Int32 is Int64 for 32 bits.
func Int32(n float64) int {
	if n > math.MinInt32 && n < math.MaxInt32+1 {
		return int(n)
	}
	return math.MinInt32
}

// Uint64 is Int64 for an unsigned integer. A negative number wraps around.
func Uint64(n float64) uint64 {
	if n >= 1<<63 {
		return uint64(Int64(n-1<<63)) ^ 1<<63
	}
	return uint64(Int64(n))
}
