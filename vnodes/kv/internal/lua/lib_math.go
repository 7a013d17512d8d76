package lua

import "math"

func (m *Machine) mathLibrary() *Table {
	const radiansPerDegree = float64(math.Pi) / 180
	fmod := m.newFunction(binaryMath(math.Mod))
	members := []Member{
		{"abs", func(c Call) []Value { return Values(math.Abs(c.Number(1))) }},
		{"acos", unaryMath(acos, nan)},
		{"asin", unaryMath(asin, nan)},
		{"atan2", binaryMath(atan2)},
		{"atan", unaryMath(func(x float64) float64 { return atan2(x, 1) }, invalid)},
		{"ceil", unaryMath(math.Ceil, invalid)},
		{"cosh", unaryMath(cosh, invalid)},
		{"cos", unaryMath(cos, invalid)},
		{"deg", unaryMath(func(x float64) float64 { return x / radiansPerDegree }, invalid)},
		{"exp", unaryMath(exp, invalid)},
		{"floor", unaryMath(math.Floor, invalid)},
		{"fmod", fmod},
		{"frexp", mathFrexp},
		{"ldexp", mathLdexp},
		{"log10", unaryMath(log10, nan)},
		{"log", unaryMath(log, invalid)},
		{"max", extreme(func(x, best float64) bool { return x > best })},
		{"min", extreme(func(x, best float64) bool { return x < best })},
		{"modf", mathModf},
		{"pow", func(c Call) []Value { return Values(pow(c.twoNumbers())) }},
		{"rad", unaryMath(func(x float64) float64 { return x * radiansPerDegree }, invalid)},
		{"random", mathRandom},
		{"randomseed", mathRandomSeed},
		{"sinh", unaryMath(sinh, invalid)},
		{"sin", unaryMath(sin, invalid)},
		{"sqrt", unaryMath(math.Sqrt, invalid)},
		{"tanh", unaryMath(tanh, invalid)},
		{"tan", unaryMath(tan, invalid)},
	}
	return m.Library(len(members), append(members, Member{"pi", math.Pi}, Member{"huge", math.Inf(1)}, Member{"mod", fmod}))
}

// withNaN gives a result that is NaN the sign that it has in C: that of an argument, or else undefined's.
func withNaN(result, x, y, undefined float64) float64 {
	switch {
	case !math.IsNaN(result):
		return result
	case math.IsNaN(x):
		return x
	case math.IsNaN(y):
		return y
	}
	return undefined
}

func unaryMath(fn func(float64) float64, undefined float64) Native {
	return func(c Call) []Value {
		x := c.Number(1)
		return Values(withNaN(fn(x), x, x, undefined))
	}
}

// twoNumbers checks the second argument first, as Redis does.
func (c Call) twoNumbers() (x, y float64) {
	y = c.Number(2)
	return c.Number(1), y
}

func binaryMath(fn func(x, y float64) float64) Native {
	return func(c Call) []Value {
		x, y := c.twoNumbers()
		return Values(withNaN(fn(x, y), x, y, invalid))
	}
}

func extreme(better func(x, best float64) bool) Native {
	return func(c Call) []Value {
		best := c.Number(1)
		for i := 2; i <= len(c.Args); i++ {
			if x := c.Number(i); better(x, best) {
				best = x
			}
		}
		return Values(best)
	}
}

func mathFrexp(c Call) []Value {
	fraction, exponent := math.Frexp(c.Number(1))
	return Values(fraction, float64(exponent))
}

func mathLdexp(c Call) []Value {
	exponent := c.Int(2)
	return Values(math.Ldexp(c.Number(1), exponent))
}

func mathModf(c Call) []Value {
	x := c.Number(1)
	whole := math.Trunc(x)
	fraction := 0.0
	if !math.IsInf(x, 0) {
		fraction = x - whole
	}
	return Values(whole, math.Copysign(fraction, x))
}

// mathRandom uses POSIX's lrand48, so a seed gives the same numbers as in Redis.
func mathRandom(c Call) []Value {
	c.random = (c.random*0x5deece66d + 0xb) % (1 << 48)
	r := float64(c.random>>17%math.MaxInt32) / math.MaxInt32
	low := 1
	switch len(c.Args) {
	case 0:
		return Values(r)
	case 1:
	case 2:
		low = c.Int(1)
	default:
		c.Fail("wrong number of arguments")
	}
	high := c.Int(len(c.Args))
	c.Require(low <= high, len(c.Args), "interval is empty")
	return Values(math.Floor(r*float64(int32(high-low+1))) + float64(low))
}

func mathRandomSeed(c Call) []Value {
	c.random = uint64(uint32(c.Int(1)))<<16 | 0x330e
	return nil
}
