package typed

import "slices"

// Number is what [Sum] can add.
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~float32 | ~float64
}

// Sum adds two numbers. Use it as the Reduce function of an [Aggregate]. To count records, have the function that you
// pass to By return 1 for each record.
func Sum[N Number](a, b N) N { return a + b }

// Top returns a Reduce function for an [Aggregate] that keeps the first k values, sorted by compare as in
// slices.SortFunc. A k below 1 is treated as 1. The function that you pass to By must return a slice with one value for
// each record. The order of values that compare as equal may vary between calls.
func Top[T any](k int, compare func(a, b T) int) func(a, b []T) []T {
	k = max(k, 1)
	return func(a, b []T) []T {
		for _, v := range b {
			if i, _ := slices.BinarySearchFunc(a, v, compare); i < k {
				a = slices.Insert(a[:min(len(a), k-1)], i, v)
			}
		}
		return a
	}
}

// GroupBy returns a Reduce function for an [Aggregate] that computes one result per group, like GROUP BY in SQL. reduce
// combines two values of the same group. For each record, the function that you pass to By returns a Go map from the
// record's group to its value, such as map[string]int{"berlin": 1}. A record may belong to several groups.
//
//	Reduce: typed.GroupBy[string](typed.Sum[int])
func GroupBy[K comparable, V any](reduce func(a, b V) V) func(a, b map[K]V) map[K]V {
	return func(a, b map[K]V) map[K]V {
		if len(a) < len(b) {
			a, b = b, a
		}
		for group, v := range b {
			if have, ok := a[group]; ok {
				v = reduce(have, v)
			}
			a[group] = v
		}
		return a
	}
}
