// Command instructions is make bench NAME=instructions. It counts the instructions of a put, a run and other units of work
// in a simulated cluster, with valgrind, and compares them with a baseline.
//
// A time varies by a tenth between two measurements, which hides what a release loses. This count varies by a few parts in
// a thousand, however busy the machine is. It sees neither the kernel nor cache misses.
//
// Only the instructions of Ringcore's own functions are held to the baseline. Those of Go's runtime and standard library
// vary by a percent, with the seeds of maps and with the scheduler's work by the real clock. They are printed as part of
// the total. The budgets of allocations in tests/cost guard most of what they stand for.
//
// It exits with 1 if a unit is over its baseline, and with 2 if it cannot count.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
)

var (
	only     = flag.String("only", "", "units, with commas between; all if empty")
	baseline = flag.String("baseline", "", "the file with the counts to compare with")
	against  = flag.String("against", "", "a test program of package work to compare with, instead of a baseline")
	update   = flag.Bool("update", false, "write the baseline, from the mean of three counts")
	soft     = flag.Bool("soft", false, "exit with 0 if a unit is over its baseline")
)

var errOver = errors.New("over the baseline")

func main() {
	flag.Parse()
	err := run(flag.Arg(0))
	switch {
	case err == nil, *soft && errors.Is(err, errOver):
	case errors.Is(err, errOver):
		fmt.Printf("\nA unit needs over %g %% more than its baseline. Take that cost back: the functions above show where it is.\n", tolerance)
		os.Exit(1)
	default:
		fmt.Fprintln(os.Stderr, "instructions:", err)
		os.Exit(2)
	}
}

// run counts the units of program, a test program of package work.
func run(program string) error {
	if *update {
		return writeBaseline(*baseline, program)
	}
	before, err := countsToCompare()
	if err != nil {
		return err
	}
	err = countAndCompare(before, program)
	if errors.Is(err, errOver) && *against == "" && !*soft {
		fmt.Print("\nCounting again, since a single count may be half a percent off.\n\n")
		err = countAndCompare(before, program)
	}
	return err
}

func countAndCompare(before []unit, program string) error {
	now, err := count(program, *only)
	if err != nil {
		return err
	}
	return compare(os.Stdout, before, now)
}

func countsToCompare() ([]unit, error) {
	if *against != "" {
		return count(*against, *only)
	}
	return readBaseline(*baseline)
}
