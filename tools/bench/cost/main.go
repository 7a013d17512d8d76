//go:build linux

// Command cost is make bench NAME=cost. It prints the servers' CPU for a unit of each kind of work, as a multiple of a kv
// put with as many callers, and their allocations. It starts three nodes of its own binary on fixed ports of loopback,
// with default settings.
//
// A row is the median of several trials, each compared with the trials of puts before and after it. What the nodes spend at
// rest is taken off both sides. Most flushes to the files come long after their trial, and are not counted for it.
//
// It exits with 1 if a goal is missed, and with 2 if a result is wrong or it cannot measure.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/tools/bench/internal/local"
)

// goal is the most that a unit of a load may cost. A busy machine shortens the batches of puts, and so flatters the
// multiples. Allocations rise by up to a quarter then.
type goal struct {
	load              string
	callers           int
	puts, allocations float64
}

var goals = []goal{
	{"command", 256, 2, 36},
	{"http", 256, 9, 115},
	{"message", 256, 5.5, 160},
	{"ask", 256, 10, 300},
	{"task", 256, 4, 120},
	{"run", 64, 17, 850},
	{"run+removal", 64, 30, 1300},
	{"run-calls", 64, 38, 1550},
	{"run-hot", 64, 35, 1500},
	{"update-1k", 64, 3.5, 75},
	{"update-once", 64, 4.5, 140},
	{"update-index", 64, 4, 95},
	{"update-reindex", 64, 13, 550},
	{"update-10k", 64, 14, 300},
	{"update-100k", 64, 165, 2400},
}

// doAllRow follows the rows of goals.
const doAllRow = "do-all"

var (
	only   = flag.String("only", "", "rows, with commas between; all if empty")
	length = flag.Duration("trial", 650*time.Millisecond, "length of a trial")
	trials = flag.Int("trials", 5, "trials of each row")
	soft   = flag.Bool("soft", false, "exit with 0 if a goal is missed")
)

func main() {
	if local.IsNode() {
		local.Serve(node)
		return
	}
	flag.Parse()
	measure := run
	if *against != "" {
		measure = runPaired
	}
	missed, err := measure()
	if err != nil {
		fmt.Fprintln(os.Stderr, "cost:", err)
		os.Exit(2)
	}
	if missed && !*soft {
		os.Exit(1)
	}
}

func chosenGoals() (chosen []goal, _ error) {
	if *only == "" {
		return goals, nil
	}
	for name := range strings.SplitSeq(*only, ",") {
		if name == doAllRow {
			continue
		}
		i := slices.IndexFunc(goals, func(g goal) bool { return g.load == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q: tools/bench/cost/main.go lists them", name)
		}
		chosen = append(chosen, goals[i])
	}
	return chosen, nil
}

func run() (missed bool, err error) {
	chosen, err := chosenGoals()
	if err != nil {
		return false, err
	}
	var m meter
	defer func() { err = errors.Join(err, m.Stop()) }()
	if err := m.setUp(); err != nil {
		return false, err
	}
	if err := m.calibrate(); err != nil {
		return false, err
	}
	fmt.Printf("%-15s %7s %8s %8s %7s %13s %6s %7s %6s\n", "row", "callers", "units/s", "CPU µs", "puts", "range", "goal", "allocs", "goal")
	for _, g := range chosen {
		r, err := m.measure(g)
		if err != nil {
			return false, fmt.Errorf("%s: %w", g.load, err)
		}
		verdict := ""
		if median(r.puts) > g.puts || median(r.allocations) > g.allocations {
			verdict = "MISSED"
			missed = true
		}
		spread := fmt.Sprintf("%.1f-%.1f", slices.Min(r.puts), slices.Max(r.puts))
		fmt.Printf("%-15s %7d %8.0f %8.0f %7.1f %13s %6g %7.0f %6g %s\n",
			g.load, g.callers, median(r.rates), median(r.micros), median(r.puts), spread, g.puts, median(r.allocations), g.allocations, verdict)
	}
	if *only != "" && !slices.Contains(strings.Split(*only, ","), doAllRow) {
		return missed, nil
	}
	missedDoAll, err := m.printDoAll()
	return missed || missedDoAll, err
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
