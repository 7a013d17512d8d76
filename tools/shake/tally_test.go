package main

import (
	"io"
	"slices"
	"strings"
	"testing"
)

func TestTallyListsEachFailureWithItsRate(t *testing.T) {
	var results tally
	for _, run := range []struct {
		output string
		ok     bool
		failed []string
	}{
		{"--- PASS: TestA (0.1s)\n--- PASS: TestB (0.1s)\n--- PASS: TestC (0s)\n--- SKIP: TestD (0s)\nPASS\n", true, nil},
		{"--- PASS: TestA (0.1s)\n--- FAIL: TestB (0.1s)\n    --- FAIL: TestB/x (0s)\n--- PASS: TestC (0s)\nFAIL\n", false, []string{"TestB"}},
		{"--- PASS: TestA (0.1s)\npanic: TestC/y: the test has not ended\n", false, []string{"TestC"}},
		{"--- PASS: TestA (0.1s)\nPASS\ngoleak: Errors on successful test run\n", false, []string{wholePackage}},
	} {
		if failed := results.add("./p", run.output, run.ok); !slices.Equal(failed, run.failed) {
			t.Errorf("%q: %v have failed, want %v", run.output, failed, run.failed)
		}
	}
	var report strings.Builder
	err := results.report(&report)
	const want = `1 tests were always skipped; the slow ones need SLOW=1
   1 of    1 failed: ./p (package)
   1 of    2 failed: ./p TestB
   1 of    3 failed: ./p TestC
1 tests never failed, and passed at least 4 times each
`
	if err == nil || report.String() != want {
		t.Errorf("error %v, and the report:\n%s", err, &report)
	}
}

func TestShakeOfNothingFails(t *testing.T) {
	var results tally
	results.add("./p", "testing: warning: no tests to run\nPASS\n", true)
	if results.report(io.Discard) == nil {
		t.Error("no error")
	}
}
