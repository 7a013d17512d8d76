package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
)

// A baseline is text. It names the compiler, since each version emits other instructions. Then each unit has a line, and
// one for each of its larger functions:
//
//	go1.26.8 amd64
//	unit put 47881 127864
//	973 vnodes/host/internal/exact.(*logStore).encode

// leastShare is the share of a unit from which a function is listed.
const leastShare = 0.001

// baselineCounts is how many counts a baseline is the mean of, so that it adds little noise to a comparison.
const baselineCounts = 3

func compiler() string { return runtime.Version() + " " + runtime.GOARCH }

func readBaseline(path string) (all []unit, _ error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	head, rest, _ := strings.Cut(string(text), "\n")
	head = strings.TrimSpace(head)
	if head != compiler() {
		return nil, fmt.Errorf("the baseline is from %s, and this is %s: compare with a commit instead, by FROM=", head, compiler())
	}
	for line := range strings.Lines(rest) {
		u := unit{functions: make(profile)}
		if _, err := fmt.Sscanf(line, "unit %s %f %f", &u.name, &u.own, &u.total); err == nil {
			all = append(all, u)
			continue
		}
		var n float64
		var function string
		if _, err := fmt.Sscan(line, &n, &function); err != nil || len(all) == 0 {
			return nil, fmt.Errorf("%s has the line %q, which is neither a unit nor one of its functions", path, line)
		}
		all[len(all)-1].functions[function] = n
	}
	return all, nil
}

func writeBaseline(path, program string) error {
	if *only != "" {
		return errors.New("a baseline needs all units: leave ONLY out")
	}
	var counts [][]unit
	for range baselineCounts {
		all, err := count(program, "")
		if err != nil {
			return err
		}
		counts = append(counts, all)
	}
	return os.WriteFile(path, formatBaseline(mean(counts)), 0o644)
}

// mean returns the mean of several counts of the same units.
func mean(counts [][]unit) []unit {
	means := make([]unit, len(counts[0]))
	weight := 1 / float64(len(counts))
	for i := range means {
		m := &means[i]
		*m = unit{name: counts[0][i].name, functions: make(profile)}
		for _, all := range counts {
			m.own += weight * all[i].own
			m.total += weight * all[i].total
			for function, n := range all[i].functions {
				m.functions[function] += weight * n
			}
		}
	}
	return means
}

func formatBaseline(all []unit) []byte {
	text := fmt.Appendln(nil, compiler())
	for _, u := range all {
		text = fmt.Appendf(text, "unit %s %.0f %.0f\n", u.name, u.own, u.total)
		for _, function := range slices.Sorted(maps.Keys(u.functions)) {
			if n := u.functions[function]; n >= leastShare*u.own {
				text = fmt.Appendf(text, "%.0f %s\n", n, function)
			}
		}
	}
	return text
}
