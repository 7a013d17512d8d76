package engine

import (
	"bytes"
	"math"
	"math/big"
	"regexp"
	"strconv"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Integer parses an integer in the canonical form that Redis requires.
func Integer(b []byte) (n int64, ok bool) {
	var canonical [len("-9223372036854775808")]byte
	if len(b) > len(canonical) {
		return 0, false
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	return n, err == nil && bytes.Equal(b, strconv.AppendInt(canonical[:0], n, 10))
}

// orZero returns a number's text, or that of zero if there is none.
func orZero(text []byte, exists bool) []byte {
	if exists {
		return text
	}
	return []byte("0")
}

// addInteger adds by to the number in text. It returns the sum, or nil and an error reply, which is
// invalid if text is not a number.
func addInteger(text []byte, by int64, invalid string) ([]byte, codec.Reply) {
	n, ok := Integer(text)
	switch {
	case !ok:
		return nil, failure(invalid)
	case (n+by > n) != (by > 0):
		return nil, failure("ERR increment or decrement would overflow")
	}
	return strconv.AppendInt(nil, n+by, 10), integer(n + by)
}

// Redis computes with x86's long double and prints 17 decimals, so that 0.1 + 0.2 is 0.3.
const (
	floatBits     = 64
	floatExponent = 16384
	floatDecimals = 17
	floatLength   = 5 << 10
)

// floatSyntax matches what C's strtold accepts, except NaN.
var floatSyntax = regexp.MustCompile(`^[+-]?(inf|infinity|(\d+\.?\d*|\.\d+)(e[+-]?\d+)?|0x([\da-f]+\.?[\da-f]*|\.[\da-f]+)(p[+-]?\d+)?)$`)

// parseFloat returns nil if b is not a number.
func parseFloat(b []byte) *big.Float {
	if len(b) >= floatLength {
		return nil
	}
	b = bytes.ToLower(b)
	if !floatSyntax.Match(b) {
		return nil
	}
	f, _, err := big.ParseFloat(string(bytes.TrimSuffix(b, []byte("inity"))), 0, floatBits, big.ToNearestEven)
	if err != nil || f.MantExp(nil) > floatExponent || f.MantExp(nil) < -floatExponent {
		return nil
	}
	return f
}

// addFloat is addInteger for fractions.
func addFloat(text []byte, by *big.Float, invalid string) ([]byte, codec.Reply) {
	f := parseFloat(text)
	switch {
	case f == nil || by == nil:
		return nil, failure(invalid)
	case f.IsInf() || by.IsInf() || f.Add(f, by).MantExp(nil) > floatExponent:
		return nil, failure("ERR increment would produce NaN or Infinity")
	}
	sum := bytes.TrimSuffix(bytes.TrimRight(f.Append(nil, 'f', floatDecimals), "0"), []byte("."))
	if string(sum) == "-0" {
		sum = sum[1:]
	}
	return sum, bulk(sum)
}

// incr is INCR, DECR, INCRBY and DECRBY.
func (c call) incr() codec.Reply {
	by := int64(1)
	ok := true
	if len(c.args) > 2 {
		by, ok = Integer(c.args[2])
	}
	switch {
	case !ok:
		return failure(NotInteger)
	case c.name == "decrby" && by == math.MinInt64:
		return failure("ERR decrement would overflow")
	case c.name == "decr" || c.name == "decrby":
		by = -by
	}
	e := c.key()
	if e.hash != nil {
		return failure(WrongType)
	}
	sum, reply := addInteger(orZero(e.value, e.exists), by, NotInteger)
	if sum != nil {
		c.put(e, sum, "incrby")
	}
	return reply
}

func (c call) incrbyfloat() codec.Reply {
	e := c.key()
	sum, reply := addFloat(orZero(e.value, e.exists), parseFloat(c.args[2]), notFloat)
	if sum != nil {
		c.put(e, sum, c.name)
	}
	return reply
}

func (c call) hincrby() codec.Reply {
	by, ok := Integer(c.args[3])
	if !ok {
		return failure(NotInteger)
	}
	return c.addToField(func(text []byte) ([]byte, codec.Reply) {
		return addInteger(text, by, "ERR hash value is not an integer")
	})
}

func (c call) hincrbyfloat() codec.Reply {
	by := parseFloat(c.args[3])
	switch {
	case by == nil:
		return failure(notFloat)
	case by.IsInf():
		return failure("ERR value is NaN or Infinity")
	}
	return c.addToField(func(text []byte) ([]byte, codec.Reply) {
		return addFloat(text, by, "ERR hash value is not a float")
	})
}

func (c call) addToField(add func(text []byte) ([]byte, codec.Reply)) codec.Reply {
	e := c.key()
	if e.isString() {
		return failure(WrongType)
	}
	sum, reply := add(orZero(e.hash.get(c.args[2])))
	if sum != nil {
		c.setField(e, c.args[2], sum)
		c.changed(e, c.name)
	}
	return reply
}
