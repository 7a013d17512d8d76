package calendar

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// An overhang is a range that wraps, and begins above its field's highest value or ends below the lowest, such as the hours 24-2,
// or 24/2, which means 24-23/2. Releases up to 9 took those, so stored schedules may have them. The library refuses them, and gets
// their values as a list.

// field describes one of the five fields of an expression.
type field struct {
	low, high int
	names     string // of the values from low on
}

var cronFields = [5]field{
	{low: 0, high: 59},
	{low: 0, high: 23},
	{low: 1, high: 31},
	{low: 1, high: 12, names: "jan feb mar apr may jun jul aug sep oct nov dec"},
	{low: 0, high: 7, names: "sun mon tue wed thu fri sat"},
}

var rangeItem = regexp.MustCompile(`^(\+?0*\w{1,3})(?:-(\+?0*\w{1,3}))?(?:/(\+?0*[1-9]\d?))?$`)

// listOverhangs joins the five fields of an expression, with a list in place of each overhang.
func listOverhangs(texts []string) string {
	var listed []string
	for i, text := range texts {
		var items []string
		for item := range strings.SplitSeq(text, ",") {
			items = append(items, cronFields[i].expand(item)...)
		}
		listed = append(listed, cmp.Or(strings.Join(items, ","), text)) // the library refuses a field that selects nothing
	}
	return strings.Join(listed, " ")
}

// expand returns the values of an overhang, and any other item as it is.
func (f field) expand(item string) []string {
	match := rangeItem.FindStringSubmatch(item)
	if match == nil || match[0] == match[1] {
		return []string{item}
	}
	first, last := f.value(match[1]), f.value(cmp.Or(match[2], strconv.Itoa(f.high)))
	step := f.value(cmp.Or(match[3], "1"))
	wraps := 0 <= last && last < first && last <= f.high
	if !wraps || first <= f.high && last >= f.low {
		return []string{item}
	}
	size := f.high - f.low + 1
	var values []string
	for value := first; value <= last+size; value += step {
		values = append(values, strconv.Itoa(f.low+(value-f.low)%size))
	}
	return values
}

// value returns -1 if text is neither a number nor a name.
func (f field) value(text string) int {
	if i := slices.Index(strings.Fields(f.names), strings.ToLower(text)); i >= 0 {
		return f.low + i
	}
	number, err := strconv.Atoi(text)
	if err != nil {
		return -1
	}
	return number
}
