package load

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// Sizes is a distribution of value sizes: uniform over its ranges, and within each range.
type Sizes []sizeRange

type sizeRange struct{ min, max int }

// Size is one size for all values.
func Size(n int) Sizes { return Sizes{{n, n}} }

// ParseSizes reads what String writes: a number, a range, or a list of those, such as
// 100, 100-1000 or 100,16KiB,1MiB.
func ParseSizes(s string) (Sizes, error) {
	var all Sizes
	for part := range strings.SplitSeq(s, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		least, errFrom := parseSize(from)
		most, errTo := parseSize(to)
		if err := cmp.Or(errFrom, errTo); err != nil {
			return nil, err
		}
		if most < least {
			return nil, fmt.Errorf("the range %s ends before it begins", part)
		}
		all = append(all, sizeRange{least, most})
	}
	return all, nil
}

// sizeUnits are the units of parseSize. Kubernetes writes them without the B.
var sizeUnits = map[string]uint64{
	"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
	"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
}

func parseSize(s string) (int, error) {
	digits := strings.TrimRight(s, "KMGTiB")
	unit, known := sizeUnits[s[len(digits):]]
	n, err := strconv.ParseUint(digits, 10, 30)
	if !known || err != nil || n > (1<<30)/unit {
		return 0, fmt.Errorf("%q is no size of at most 1GiB: write for example 100, 16KiB or 1MiB", s)
	}
	return int(n * unit), nil
}

func (s Sizes) String() string {
	parts := make([]string, len(s))
	for i, r := range s {
		parts[i] = strconv.Itoa(r.min)
		if r.max > r.min {
			parts[i] += "-" + strconv.Itoa(r.max)
		}
	}
	return strings.Join(parts, ",")
}

// Min is the smallest size.
func (s Sizes) Min() int {
	if len(s) == 0 {
		return 0
	}
	return slices.MinFunc(s, func(a, b sizeRange) int { return cmp.Compare(a.min, b.min) }).min
}

// Max is the greatest size.
func (s Sizes) Max() int {
	most := 0
	for _, r := range s {
		most = max(most, r.max)
	}
	return most
}

func (s Sizes) draw() int {
	if len(s) == 0 {
		return 0
	}
	r := s[0]
	if len(s) > 1 {
		r = s[rand.IntN(len(s))]
	}
	if r.max > r.min {
		return r.min + rand.IntN(r.max-r.min+1)
	}
	return r.min
}

// zipf draws numbers below n: k with a probability in proportion to 1/(k+1)^e, for any e
// above 0; math/rand's has e above 1 only. It is rejection-inversion, from Hörmann and
// Derflinger, "Rejection-inversion to generate variates from monotone discrete
// distributions", 1996: about one draw and a quarter for a number, and no table.
type zipf struct {
	n           int
	e           float64
	first, last float64 // of the integral's range
	near        float64 // a number this near to its draw is accepted at once
}

func newZipf(n int, e float64) *zipf {
	z := &zipf{n: n, e: e}
	z.first = z.integral(1.5) - 1
	z.last = z.integral(float64(n) + 0.5)
	z.near = 2 - z.inverse(z.integral(2.5)-z.density(2))
	return z
}

func (z *zipf) draw() int {
	for {
		u := z.last + rand.Float64()*(z.first-z.last)
		x := z.inverse(u)
		k := min(max(math.Floor(x+0.5), 1), float64(z.n))
		if k-x <= z.near || u >= z.integral(k+0.5)-z.density(k) {
			return int(k) - 1
		}
	}
}

// density is x^-e.
func (z *zipf) density(x float64) float64 { return math.Exp(-z.e * math.Log(x)) }

// integral is an antiderivative of the density: (x^(1-e) - 1) / (1-e), and ln x where e is 1.
func (z *zipf) integral(x float64) float64 {
	log := math.Log(x)
	t := (1 - z.e) * log
	if math.Abs(t) < 1e-8 {
		return log * (1 + t/2)
	}
	return log * math.Expm1(t) / t
}

// inverse is the inverse function of integral.
func (z *zipf) inverse(y float64) float64 {
	t := max((1-z.e)*y, -1)
	if math.Abs(t) < 1e-8 {
		return math.Exp(y * (1 - t/2))
	}
	return math.Exp(y * math.Log1p(t) / t)
}
