// Package smallsort sorts like package slices, more slowly and with little machine code. Use it wherever the sort
// is a small part of the work: slices.SortFunc adds about 30 KB to every importer's binary for each type of struct.
package smallsort

import (
	"iter"
	"slices"
	"sort"
)

// SortFunc is slices.SortFunc.
//
//go:noinline // for a smaller binary
func SortFunc[E any](s []E, compare func(a, b E) int) {
	sort.Slice(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
}

// SortStableFunc is slices.SortStableFunc.
//
//go:noinline // for a smaller binary
func SortStableFunc[E any](s []E, compare func(a, b E) int) {
	sort.SliceStable(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
}

// SortedFunc is slices.SortedFunc.
//
//go:noinline // for a smaller binary
func SortedFunc[E any](seq iter.Seq[E], compare func(a, b E) int) []E {
	s := slices.Collect(seq)
	SortFunc(s, compare)
	return s
}
