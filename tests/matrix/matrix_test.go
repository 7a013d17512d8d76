package matrix

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// pairsPerRun is how many of the pairs take about two hours on two cores.
const pairsPerRun = 2400

// TestMatrix is make soak NAME=matrix. It runs each cell in a process of its own, so that a crash ends only that cell.
func TestMatrix(t *testing.T) {
	testenv.Soak(t, "matrix")
	only := strings.Join(testenv.Only(), ",")
	c, noCell := parseCell(only)
	if noCell == nil {
		runCell(t, c)
		return
	}
	wanted, err := regexp.Compile(only)
	if err != nil {
		t.Fatalf("ONLY is neither a cell nor a regular expression: %v", err)
	}
	r := testenv.NewRand(testenv.Seed(t), "cells")
	matching := func(cells []cell) []cell {
		return slices.DeleteFunc(cells, func(c cell) bool { return !wanted.MatchString(c.String()) })
	}
	cells := matching(slices.Concat(singles(r, only != ""), triples(r)))
	if os.Getenv("RINGCORE_TEST_PAIRS") != "" {
		chosen := share(matching(pairs(r)), testenv.Count(t, pairsPerRun), testenv.Seed(t))
		cells = slices.Concat(chosen, cells) // pairs find most faults, so they come first
	}
	if len(cells) == 0 {
		t.Fatalf("ONLY matches no cell as a regular expression, and as a name: %v", noCell)
	}
	runInProcesses(t, cells)
}

// share returns at most so many cells. Consecutive seeds get different ones, until all have had their turn.
func share(cells []cell, most int, seed uint64) (chosen []cell) {
	shares := (len(cells) + most - 1) / most
	for i, c := range cells {
		if uint64(i%shares) == seed%uint64(shares) {
			chosen = append(chosen, c)
		}
	}
	return chosen
}

// progressEvery is the number of cells between two lines of progress.
const progressEvery = 100

// summary counts the cells by what their trials have shown.
type summary struct {
	began time.Time
	total int

	mu       sync.Mutex
	done     int
	counts   map[string]int
	examples map[string]string
}

func runInProcesses(t *testing.T, cells []cell) {
	s := summary{began: time.Now(), total: len(cells), counts: make(map[string]int), examples: make(map[string]string)}
	queue := make(chan cell, len(cells))
	for _, c := range cells {
		queue <- c
	}
	close(queue)
	var jobs sync.WaitGroup
	for range testenv.Jobs(t, runtime.NumCPU()) {
		jobs.Go(func() {
			for c := range queue {
				s.add(c, runInProcess(t, c))
			}
		})
	}
	jobs.Wait()
	for _, result := range slices.Sorted(maps.Keys(s.counts)) {
		fmt.Printf("%5d  %s\n       as in %s\n", s.counts[result], result, s.examples[result])
	}
	faults, err := knownFaults()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		if s.counts["known fault: "+f.title] == 0 {
			fmt.Printf("    0  known fault: %s\n", f.title)
		}
	}
	fmt.Printf("%d cells in %v\n", s.total, s.elapsed())
}

// failedResult is the result of a cell whose process has failed.
const failedResult = "FAILED"

// runInProcess returns the results that the cell's process has reported. It prints all output of one that fails.
func runInProcess(t *testing.T, c cell) (results []string) {
	process := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestMatrix$", "-test.v", "-test.timeout", "5m")
	process.Env = append(os.Environ(), "RINGCORE_TEST_ONLY="+c.String())
	output, err := process.CombinedOutput()
	for line := range strings.Lines(string(output)) {
		if _, result, found := strings.Cut(line, resultPrefix); found {
			result, _, _ = strings.Cut(strings.TrimSpace(result), "\t")
			results = append(results, result)
		}
	}
	if err != nil {
		t.Fail()
		fmt.Printf("SEED=%d ONLY=%q fails:\n%s\n", testenv.Seed(t), c, output)
		return append(results, failedResult)
	}
	if len(results) == 0 {
		return []string{"clean"}
	}
	return results
}

func (s *summary) add(c cell, results []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, result := range slices.Compact(slices.Sorted(slices.Values(results))) {
		s.counts[result]++
		if s.examples[result] == "" {
			s.examples[result] = c.String()
		}
	}
	s.done++
	if s.done%progressEvery == 0 {
		fmt.Printf("%d of %d cells in %v, %d failed\n", s.done, s.total, s.elapsed(), s.counts[failedResult])
	}
}

func (s *summary) elapsed() time.Duration { return time.Since(s.began).Round(time.Second) }
