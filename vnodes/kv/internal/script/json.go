package script

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/vnodes/kv/internal/lua"
)

// jsonSettings are the settings of one cjson. They last as long as the script; Redis keeps them for later ones.
type jsonSettings struct {
	sparseAsObject, sparseRatio, sparseSafe int
	encodeDepth, decodeDepth                int
	precision                               int
	keepBuffer                              int // without effect
	encodeNonFinite, decodeNonStandard      int
}

// The values of a setting that is a switch.
const (
	off = iota
	on
	asNull
)

var defaultJSON = jsonSettings{
	sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, precision: 14, keepBuffer: on, decodeNonStandard: on,
}

// maxJSONDepth bounds the recursion, whatever the settings allow.
const maxJSONDepth = 2000

// jsonLibrary is Redis' cjson.
func jsonLibrary(settings func(lua.Call) *jsonSettings) []lua.Member {
	setter := func(args int, set func(lua.Call, *jsonSettings) []lua.Value) lua.Native {
		return func(c lua.Call) []lua.Value {
			c.Require(len(c.Args) <= args, args+1, "found too many arguments")
			return set(c, settings(c))
		}
	}
	return []lua.Member{
		lua.Def("encode", func(c lua.Call) []lua.Value { return jsonEncode(c, settings(c)) }),
		lua.Def("decode", func(c lua.Call) []lua.Value { return jsonDecode(c, settings(c)) }),
		lua.Def("encode_sparse_array", setter(3, func(c lua.Call, s *jsonSettings) []lua.Value {
			return slices.Concat(setSwitch(c, &s.sparseAsObject, on), setNumber(c, 2, &s.sparseRatio, 0, math.MaxInt32), setNumber(c, 3, &s.sparseSafe, 0, math.MaxInt32))
		})),
		lua.Def("encode_max_depth", setter(1, func(c lua.Call, s *jsonSettings) []lua.Value {
			return setNumber(c, 1, &s.encodeDepth, 1, math.MaxInt32)
		})),
		lua.Def("decode_max_depth", setter(1, func(c lua.Call, s *jsonSettings) []lua.Value {
			return setNumber(c, 1, &s.decodeDepth, 1, math.MaxInt32)
		})),
		lua.Def("encode_number_precision", setter(1, func(c lua.Call, s *jsonSettings) []lua.Value { return setNumber(c, 1, &s.precision, 1, 14) })),
		lua.Def("encode_keep_buffer", setter(1, func(c lua.Call, s *jsonSettings) []lua.Value { return setSwitch(c, &s.keepBuffer, on) })),
		lua.Def("encode_invalid_numbers", setter(1, func(c lua.Call, s *jsonSettings) []lua.Value { return setSwitch(c, &s.encodeNonFinite, asNull) })),
		lua.Def("decode_invalid_numbers", setter(1, func(c lua.Call, s *jsonSettings) []lua.Value { return setSwitch(c, &s.decodeNonStandard, on) })),
		lua.Def("new", func(c lua.Call) []lua.Value {
			own := defaultJSON
			return lua.Values(c.Fill(c.NewTable(0, 0), jsonLibrary(func(lua.Call) *jsonSettings { return &own })))
		}),
		lua.Def("null", lua.Null{}),
		lua.Def("_NAME", "cjson"),
		lua.Def("_VERSION", "2.1.0"),
	}
}

// setNumber changes a setting to argument i, if that is given, and returns the setting.
func setNumber(c lua.Call, i int, setting *int, least, most int) []lua.Value {
	n := c.OptInt(i, *setting)
	c.Require(n >= least && n <= most, 1, fmt.Sprintf("expected integer between %d and %d", least, most))
	*setting = n
	return lua.Values(float64(n))
}

// setSwitch is setNumber for a switch, which takes a boolean or the name of a value.
func setSwitch(c lua.Call, setting *int, most int) []lua.Value {
	switch c.Arg(1) {
	case nil:
	case false:
		*setting = off
	case true:
		*setting = on
	default:
		name := lua.CString(c.String(1))
		i := slices.Index([]string{"off", "on", "null"}[:most+1], name)
		c.Require(i >= 0, 1, "invalid option '"+name+"'")
		*setting = i
	}
	if *setting == asNull {
		return lua.Values("null")
	}
	return lua.Values(*setting == on)
}

func checkJSONDepth(c lua.Call, depth int) {
	if depth > maxJSONDepth {
		c.Refuse(fmt.Sprintf("JSON may be nested at most %d deep", maxJSONDepth))
	}
}

// The bytes that JSON escapes by a letter, and those letters.
const (
	jsonEscaped = "\"\\/\b\f\n\r\t"
	jsonEscapes = `"\/bfnrt`
)

type jsonEncoder struct {
	lua.Call
	*jsonSettings
	out *lua.Buffer
}

func jsonEncode(c lua.Call, settings *jsonSettings) []lua.Value {
	c.Require(len(c.Args) == 1, 1, "expected 1 argument")
	e := &jsonEncoder{c, settings, c.NewBuffer()}
	e.value(c.Args[0], 1)
	return lua.Values(e.out.String())
}

func (e *jsonEncoder) reject(v lua.Value, why string) {
	e.Fail("Cannot serialise %s: %s", lua.TypeName(v), why)
}

func (e *jsonEncoder) value(v lua.Value, depth int) {
	switch v := v.(type) {
	case nil, lua.Null:
		e.out.Add("null")
	case bool:
		e.out.Add(lua.Describe(v))
	case float64:
		e.number(v)
	case string:
		e.quoted(v)
	case *lua.Table:
		if depth > e.encodeDepth {
			e.Fail("Cannot serialise, excessive nesting (%d)", depth)
		}
		checkJSONDepth(e.Call, depth)
		if n := e.arrayLength(v); n > 0 {
			e.array(v, n, depth+1)
		} else {
			e.object(v, depth+1)
		}
	default:
		e.reject(v, "type not supported")
	}
}

func (e *jsonEncoder) number(n float64) {
	if math.IsNaN(n) || math.IsInf(n, 0) {
		switch {
		case e.encodeNonFinite == off:
			e.reject(n, "must not be NaN or Inf")
		case e.encodeNonFinite == asNull:
			e.out.Add("null")
			return
		case math.IsNaN(n):
			n = math.Abs(n)
		}
	}
	e.out.Add(lua.FormatNumber(n, e.precision))
}

// quoted keeps bytes that are not UTF-8.
func (e *jsonEncoder) quoted(s string) {
	e.out.Add(`"`)
	copied := 0
	for i := range len(s) {
		if c := s[i]; c < ' ' || c == '"' || c == '\\' || c == '/' || c == 0x7f {
			e.out.Add(s[copied:i])
			if letter := strings.IndexByte(jsonEscaped, c); letter >= 0 {
				e.out.AddBytes('\\', jsonEscapes[letter])
			} else {
				e.out.Add(fmt.Sprintf(`\u%04x`, c))
			}
			copied = i + 1
		}
	}
	e.out.Add(s[copied:])
	e.out.Add(`"`)
}

// arrayLength returns the highest key if all keys are positive integers, and otherwise 0.
func (e *jsonEncoder) arrayLength(t *lua.Table) int {
	count, highest := 0, 0
	for key := range e.Pairs(t) {
		n, _ := key.(float64)
		if n < 1 || n != math.Floor(n) {
			return 0
		}
		count++
		if n > float64(highest) {
			highest = lua.Int32(n)
		}
	}
	if e.sparseRatio > 0 && highest > count*e.sparseRatio && highest > e.sparseSafe {
		if e.sparseAsObject == off {
			e.reject(t, "excessively sparse array")
		}
		return 0
	}
	return highest
}

func (e *jsonEncoder) array(t *lua.Table, n, depth int) {
	e.out.Add("[")
	for i := 1; i <= n; i++ {
		e.value(t.At(i), depth)
		if i < n {
			e.out.Add(",")
		}
	}
	e.out.Add("]")
}

func (e *jsonEncoder) object(t *lua.Table, depth int) {
	e.out.Add("{")
	separator := ""
	for key, v := range e.Pairs(t) {
		e.out.Add(separator)
		switch key := key.(type) {
		case string:
			e.quoted(key)
		case float64:
			e.out.Add(`"`)
			e.number(key)
			e.out.Add(`"`)
		default:
			e.reject(key, "table key must be a number or string")
		}
		e.out.Add(":")
		e.value(v, depth)
		separator = ","
	}
	e.out.Add("}")
}
