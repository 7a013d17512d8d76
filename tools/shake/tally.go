package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"regexp"
	"slices"
	"sync"
)

// tally counts the outcomes of tests. A subtest counts as its parent. It is safe for concurrent use.
type tally struct {
	mu    sync.Mutex
	tests map[string]*outcomes // by directory and name
}

type outcomes struct{ passed, failed int }

// wholePackage stands for a test where a process has failed and names none.
const wholePackage = "(package)"

var (
	resultLine = regexp.MustCompile(`(?m)^--- (PASS|FAIL|SKIP): (\w+)`)
	hangLine   = regexp.MustCompile(`(?m)^panic: (Test\w+)\S*: `) // as package bubble writes it
)

// add counts the output of one run of a package's tests, and returns the names of those that have failed. Tests that
// a panic has cut short are not counted.
func (t *tally) add(dir, output string, exitedOK bool) (failed []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range resultLine.FindAllStringSubmatch(output, -1) {
		o := t.of(dir, m[2])
		switch m[1] {
		case "PASS":
			o.passed++
		case "FAIL":
			failed = append(failed, m[2])
		}
	}
	if m := hangLine.FindStringSubmatch(output); m != nil && !exitedOK {
		failed = append(failed, m[1])
	}
	if len(failed) == 0 && !exitedOK {
		failed = append(failed, wholePackage)
	}
	for _, name := range failed {
		t.of(dir, name).failed++
	}
	return failed
}

func (t *tally) of(dir, name string) *outcomes {
	if t.tests == nil {
		t.tests = make(map[string]*outcomes)
	}
	key := dir + " " + name
	if t.tests[key] == nil {
		t.tests[key] = new(outcomes)
	}
	return t.tests[key]
}

// report prints each failure's rate. It returns an error if there is one, or if no test has run.
func (t *tally) report(w io.Writer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	listed := len(t.tests)
	maps.DeleteFunc(t.tests, func(_ string, o *outcomes) bool { return o.passed+o.failed == 0 })
	if skipped := listed - len(t.tests); skipped > 0 {
		fmt.Fprintf(w, "%d tests were always skipped; the slow ones need SLOW=1\n", skipped)
	}
	if len(t.tests) == 0 {
		return errors.New("no test has run: check PACKAGES and ONLY")
	}
	failing, fewest := 0, math.MaxInt
	for _, name := range slices.Sorted(maps.Keys(t.tests)) {
		o := t.tests[name]
		if o.failed == 0 {
			fewest = min(fewest, o.passed)
			continue
		}
		failing++
		fmt.Fprintf(w, "%4d of %4d failed: %s\n", o.failed, o.failed+o.passed, name)
	}
	if clean := len(t.tests) - failing; clean > 0 {
		fmt.Fprintf(w, "%d tests never failed, and passed at least %d times each\n", clean, fewest)
	}
	if failing > 0 {
		return fmt.Errorf("%d tests have failed", failing)
	}
	return nil
}
