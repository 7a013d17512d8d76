package lua

import "math"

// Go's elementary functions are often off in the last bits: 1.1^10 and log10(1000) show it. The C
// library's almost always return the nearest number. So these compute with twice the precision, and
// leave only zeros, infinities and the like to package math.

// wide is the sum of two numbers, of which hi is the nearest to it.
type wide struct{ hi, lo float64 }

var (
	one = wide{hi: 1}
	ln2 = wide{math.Ln2, 0x1.abc9e3b39803fp-56}
)

func exactSum(a, b float64) wide {
	s := a + b
	v := s - a
	return wide{s, (a - (s - v)) + (b - v)}
}

func (a wide) add(b wide) wide {
	high, low := exactSum(a.hi, b.hi), exactSum(a.lo, b.lo)
	high = exactSum(high.hi, high.lo+low.hi)
	return exactSum(high.hi, high.lo+low.lo)
}

func (a wide) neg() wide { return wide{-a.hi, -a.lo} }

func (a wide) sub(b wide) wide { return a.add(b.neg()) }

func (a wide) mul(b wide) wide {
	p := float64(a.hi * b.hi) // the conversion prevents fusing
	return exactSum(p, math.FMA(a.hi, b.hi, -p)+(a.hi*b.lo+a.lo*b.hi))
}

func (a wide) times(x float64) wide { return a.mul(wide{hi: x}) }

func (a wide) div(b wide) wide {
	q := a.hi / b.hi
	return exactSum(q, a.sub(b.times(q)).hi/b.hi)
}

func (a wide) over(n int) wide { return a.div(wide{hi: float64(n)}) }

func (a wide) sqrt() wide {
	s := math.Sqrt(a.hi)
	return exactSum(s, a.sub(wide{hi: s}.times(s)).hi/(2*s))
}

// exp returns e^a, rounded.
func (a wide) exp() float64 {
	k := math.Round(a.hi / math.Ln2)
	r := a.sub(ln2.times(k))
	sum := one
	for n := 18; n > 0; n-- {
		sum = one.add(sum.mul(r).over(n))
	}
	return math.Ldexp(sum.hi, int(k))
}

// wideLog sums the series of 2 atanh((x-1)/(x+1)).
func wideLog(x float64) wide {
	fraction, exponent := math.Frexp(x)
	if fraction < math.Sqrt2/2 {
		fraction *= 2
		exponent--
	}
	s := exactSum(fraction, -1).div(exactSum(fraction, 1))
	square := s.mul(s)
	sum := wide{}
	for n := 35; n > 0; n -= 2 {
		sum = one.over(n).add(sum.mul(square))
	}
	return sum.mul(s).times(2).add(ln2.times(float64(exponent)))
}

// maxAngle is the largest angle that three parts of π/2 can reduce.
const maxAngle = 1 << 50

func wideSinCos(x float64) (sin, cos wide) {
	k := math.Round(x / (math.Pi / 2))
	r := wide{hi: x}
	for _, part := range []float64{math.Pi / 2, 0x1.1a62633145c07p-54, -0x1.f1976b7ed8fbcp-110} {
		r = r.sub(wide{hi: k}.times(part))
	}
	square := r.mul(r)
	sin, cos = one, one
	for n := 26; n > 0; n -= 2 {
		sin = one.sub(sin.mul(square).over(n * (n + 1)))
		cos = one.sub(cos.mul(square).over(n * (n - 1)))
	}
	sin = sin.mul(r)
	for range int64(k) & 3 {
		sin, cos = cos, sin.neg()
	}
	return sin, cos
}

// angle improves a guess at the angle of (x, y) by a step of Newton's method.
func angle(guess float64, y, x wide) float64 {
	sin, cos := wideSinCos(guess)
	return guess + y.mul(cos).sub(x.mul(sin)).hi/x.mul(cos).add(y.mul(sin)).hi
}

// within reports whether x is not zero and its magnitude is below limit.
func within(x, limit float64) bool { return x != 0 && math.Abs(x) < limit }

func regular(x float64) bool { return within(x, math.Inf(1)) }

func exp(x float64) float64 {
	if !within(x, 800) {
		return math.Exp(x)
	}
	return wide{hi: x}.exp()
}

func log(x float64) float64 {
	if x < 0 || !regular(x) {
		return math.Log(x)
	}
	return wideLog(x).hi
}

func pow(x, y float64) float64 {
	rough := math.Pow(x, y)
	switch {
	case math.IsNaN(x) && math.Abs(math.Mod(y, 2)) == 1:
		return nan
	case !regular(x) || !regular(y) || !regular(rough):
		return withNaN(rough, x, y, invalid)
	case y > 0 && y <= 64 && y == math.Trunc(y) && within(rough, 0x1p900) && !within(rough, 0x1p-900):
		result := wide{hi: x}
		for range int(y) - 1 {
			result = result.times(x)
		}
		return result.hi
	case math.Abs(x) == 1:
		return rough
	}
	return math.Copysign(wideLog(math.Abs(x)).times(y).exp(), rough)
}

func sin(x float64) float64 {
	if !within(x, maxAngle) {
		return math.Sin(x)
	}
	sin, _ := wideSinCos(x)
	return sin.hi
}

func cos(x float64) float64 {
	if !within(x, maxAngle) {
		return math.Cos(x)
	}
	_, cos := wideSinCos(x)
	return cos.hi
}

func tan(x float64) float64 {
	if !within(x, maxAngle) {
		return math.Tan(x)
	}
	sin, cos := wideSinCos(x)
	return sin.div(cos).hi
}

func atan2(y, x float64) float64 {
	guess := math.Copysign(math.Atan2(y, x), y)
	if !regular(x) || !regular(y) || !regular(guess) {
		return guess
	}
	_, scale := math.Frexp(max(math.Abs(x), math.Abs(y)))
	return angle(guess, wide{hi: math.Ldexp(y, -scale)}, wide{hi: math.Ldexp(x, -scale)})
}

// otherLeg returns sqrt(1 - x²).
func otherLeg(x float64) wide { return exactSum(1, -x).mul(exactSum(1, x)).sqrt() }

func asin(x float64) float64 {
	if !within(x, 1) {
		return math.Asin(x)
	}
	return angle(math.Asin(x), wide{hi: x}, otherLeg(x))
}

func acos(x float64) float64 {
	if !within(x, 1) {
		return math.Acos(x)
	}
	return angle(math.Acos(x), otherLeg(x), wide{hi: x})
}

// The C library derives the remaining functions from log, exp and expm1 without extra precision. The
// same identities give the same rounding.

func log10(x float64) float64 {
	const highOf2, lowOf2 = 0x1.34413509f6p-2, 0x1.9fef311f12b36p-42 // log10(2), in two parts
	if x < 0 || !regular(x) {
		return math.Log(x)
	}
	fraction, exponent := math.Frexp(x)
	if exponent > 0 {
		fraction *= 2
		exponent--
	}
	k := float64(exponent)
	return float64(k*lowOf2) + float64(math.Log10E*log(fraction)) + float64(k*highOf2)
}

// flat is where e^-x no longer counts beside e^x.
const flat = 22

// halfExp returns e^x / 2, even where e^x overflows.
func halfExp(x float64) float64 {
	if whole := exp(x); !math.IsInf(whole, 0) {
		return whole / 2
	}
	return exp(x/2) / 2 * exp(x/2)
}

func sinh(x float64) float64 {
	switch a, t := math.Abs(x), math.Expm1(math.Abs(x)); {
	case a < 0x1p-28:
		return x
	case a < 1:
		return math.Copysign((2*t-t*t/(t+1))/2, x)
	case a < flat:
		return math.Copysign((t+t/(t+1))/2, x)
	default:
		return math.Copysign(halfExp(a), x)
	}
}

func cosh(x float64) float64 {
	switch a := math.Abs(x); {
	case a < math.Ln2/2:
		t := math.Expm1(a)
		return 1 + t*t/(2*(1+t))
	case a < flat:
		return exp(a)/2 + 0.5/exp(a)
	default:
		return halfExp(a)
	}
}

func tanh(x float64) float64 {
	switch a := math.Abs(x); {
	case a >= flat:
		return math.Copysign(1, x)
	case a >= 1:
		return math.Copysign(1-2/(math.Expm1(2*a)+2), x)
	default:
		t := math.Expm1(-2 * a)
		return math.Copysign(-t/(t+2), x)
	}
}
