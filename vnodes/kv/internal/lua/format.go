package lua

import (
	"math"
	"strconv"
	"strings"
)

// directive is what follows a % in string.format. It means what it does in C's printf.
type directive struct {
	flags     string
	width     int
	precision int // -1 if there is none
	verb      byte
}

func stringFormat(c Call) []Value {
	format := c.String(1)
	out := c.NewBuffer()
	for arg := 1; ; {
		plain, rest, found := strings.Cut(format, "%")
		out.Add(plain)
		if !found {
			return Values(out.String())
		}
		format, found = strings.CutPrefix(rest, "%")
		if found {
			out.Add("%")
			continue
		}
		arg++
		c.Require(arg <= len(c.Args), arg, "no value")
		var d directive
		d, format = c.parseDirective(format)
		switch d.verb {
		case 'c':
			out.Add(CString(d.pad("", string([]byte{byte(Int32(c.Number(arg)))}), false)))
		case 'd', 'i', 'o', 'u', 'x', 'X':
			out.Add(d.integer(c.Number(arg)))
		case 'e', 'E', 'f', 'g', 'G':
			out.Add(d.float(c.Number(arg)))
		case 'q':
			addQuoted(out, c.String(arg))
		case 's':
			out.Add(d.text(c.String(arg)))
		default:
			c.Fail("invalid option '%%%s' to 'format'", CString(string([]byte{d.verb})))
		}
	}
}

func (c Call) parseDirective(s string) (d directive, rest string) {
	const flags = "-+ #0"
	n := leading(s, flags)
	d.flags = s[:n]
	s = s[n:]
	if n > len(flags) {
		c.Fail("invalid format (repeated flags)")
	}
	number := func() (n int) {
		length := leading(s, digits)
		if length > 2 {
			c.Fail("invalid format (width or precision too long)")
		}
		n, _ = strconv.Atoi(s[:length]) // none is 0
		s = s[length:]
		return n
	}
	d.width = number()
	d.precision = -1
	if after, ok := strings.CutPrefix(s, "."); ok {
		s = after
		d.precision = number()
	}
	if s == "" {
		return d, ""
	}
	d.verb = s[0]
	return d, s[1:]
}

func (d *directive) has(flag string) bool { return strings.Contains(d.flags, flag) }

// pad fills the width: with zeros after the prefix, if they are allowed and asked for.
func (d *directive) pad(prefix, body string, zeros bool) string {
	switch missing := max(d.width-len(prefix)-len(body), 0); {
	case d.has("-"):
		return prefix + body + strings.Repeat(" ", missing)
	case zeros && d.has("0"):
		return prefix + strings.Repeat("0", missing) + body
	default:
		return strings.Repeat(" ", missing) + prefix + body
	}
}

func (d *directive) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case d.has("+"):
		return "+"
	case d.has(" "):
		return " "
	}
	return ""
}

// inCase returns a number in the case of the verb.
func (d *directive) inCase(s string) string {
	if d.verb < 'a' {
		return strings.ToUpper(s)
	}
	return s
}

func (d *directive) integer(x float64) string {
	n := Uint64(x)
	base := 10
	prefix := ""
	switch d.verb {
	case 'd', 'i':
		signed := Int64(x)
		n = uint64(signed)
		prefix = d.sign(signed < 0)
		if signed < 0 {
			n = -n
		}
	case 'o':
		base = 8
	case 'x', 'X':
		base = 16
		if d.has("#") && n != 0 {
			prefix = "0x"
		}
	}
	body := strconv.FormatUint(n, base)
	if n == 0 && d.precision == 0 {
		body = ""
	}
	body = strings.Repeat("0", max(d.precision-len(body), 0)) + body
	if base == 8 && d.has("#") && !strings.HasPrefix(body, "0") {
		body = "0" + body
	}
	return d.inCase(d.pad(prefix, body, d.precision < 0))
}

func (d *directive) float(x float64) string {
	sign := d.sign(math.Signbit(x))
	x = math.Abs(x)
	if s := nonFinite(x); s != "" {
		return d.inCase(d.pad(sign, s, false))
	}
	form := d.verb | ('a' - 'A')
	precision := d.precision
	if precision < 0 {
		precision = 6
	}
	if form == 'g' {
		precision = max(precision, 1)
		if d.has("#") {
			form, precision = withTrailingZeros(x, precision)
		}
	}
	body := strconv.FormatFloat(x, form, precision, 64)
	if d.has("#") && !strings.Contains(body, ".") {
		n := leading(body, digits)
		body = body[:n] + "." + body[n:]
	}
	return d.inCase(d.pad(sign, body, true))
}

// withTrailingZeros returns the %e or %f that shows all significant digits of a %g.
func withTrailingZeros(x float64, significant int) (form byte, precision int) {
	_, text, _ := strings.Cut(strconv.FormatFloat(x, 'e', significant-1, 64), "e")
	if exponent, _ := strconv.Atoi(text); exponent >= -4 && exponent < significant {
		return 'f', significant - 1 - exponent
	}
	return 'e', significant - 1
}

func (d *directive) text(s string) string {
	const long = 100 // Lua does not pass such a string through C
	if d.precision >= 0 {
		s = s[:min(d.precision, len(s))]
	} else if len(s) >= long {
		return s
	}
	return d.pad("", CString(s), false)
}

func addQuoted(out *Buffer, s string) {
	const special = "\"\\\n\r\x00"
	escapes := [len(special)]string{`\"`, `\\`, "\\\n", `\r`, `\000`}
	out.Add(`"`)
	for i := strings.IndexAny(s, special); i >= 0; i = strings.IndexAny(s, special) {
		out.Add(s[:i])
		out.Add(escapes[strings.IndexByte(special, s[i])])
		s = s[i+1:]
	}
	out.Add(s)
	out.Add(`"`)
}
