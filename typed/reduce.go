package typed

import "slices"

// Number is what [Sum] can add.
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~float32 | ~float64
}

// Sum is the Reduce of an [Aggregate] that adds. To count, map each record to 1.
func Sum[N Number](a, b N) N { return a + b }

// Top makes the Reduce of an [Aggregate] that keeps the first k values in the order of compare, as
// in slices.SortFunc; k is at least 1. Map each record to a slice of one value. If compare does
// not break ties, their order may vary.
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

// GroupBy makes the Reduce of an [Aggregate] that applies reduce within each group. Map each
// record to a map from its group, or groups, to its value.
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
