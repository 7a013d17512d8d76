package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
)

const (
	tolerance      = 1.0 // in percent
	shownFunctions = 10
)

// compare prints a row for each unit. For one that has changed by more than the tolerance, it then names the functions that
// have changed most. It returns errOver if a unit has grown by so much.
func compare(w io.Writer, before, now []unit) (verdict error) {
	var changed [][2]unit
	fmt.Fprintf(w, "%-12s %10s %10s %8s %12s %8s\n", "unit", "own", "baseline", "change", "with Go's", "change")
	for _, u := range now {
		i := slices.IndexFunc(before, func(b unit) bool { return b.name == u.name })
		if i < 0 {
			return fmt.Errorf("the baseline lacks the unit %s: write it with UPDATE=1", u.name)
		}
		b := before[i]
		change, note := percent(b.own, u.own), ""
		if change > tolerance {
			note = " OVER"
			verdict = errOver
		}
		if math.Abs(change) > tolerance {
			changed = append(changed, [2]unit{b, u})
		}
		fmt.Fprintf(w, "%-12s %10.0f %10.0f %+7.1f%% %12.0f %+7.1f%%%s\n", u.name, u.own, b.own, change, u.total, percent(b.total, u.total), note)
	}
	for _, pair := range changed {
		printChanges(w, pair[0], pair[1])
	}
	return verdict
}

func percent(before, now float64) float64 { return 100 * (now/before - 1) }

func printChanges(w io.Writer, before, now unit) {
	changes := now.functions.minus(before.functions)
	maps.DeleteFunc(changes, func(function string, change float64) bool {
		_, listed := before.functions[function]
		return !listed && change < 2*leastShare*now.own // it may only have been too small for the baseline
	})
	fmt.Fprintf(w, "\n%s:\n", now.name)
	functions := largestFirst(changes)
	for _, function := range functions[:min(len(functions), shownFunctions)] {
		fmt.Fprintf(w, "  %+8.0f  %s\n", changes[function], function)
	}
}

func largestFirst(p profile) []string {
	return slices.SortedFunc(maps.Keys(p), func(a, b string) int {
		return cmp.Or(cmp.Compare(math.Abs(p[b]), math.Abs(p[a])), cmp.Compare(a, b))
	})
}
