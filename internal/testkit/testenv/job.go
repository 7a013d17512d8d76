package testenv

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// job is what the tests are run for: empty in make test and make test-all, or "slow", "soak" or "bench".
func job() string { return os.Getenv("RINGCORE_TEST_JOB") }

// Quick reports whether this is make test, make test-all or a plain go test.
func Quick() bool { return job() == "" }

// Long leaves a test out of the short suite, make test. It is for tests that need over a tenth of a second, and never
// for one that fails now and then.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("not in the short suite: make test-all runs it")
	}
}

// Slow leaves a test to make test-slow. It is for tests that start nodes or other programs as processes, and for the
// short forms of soaks. It must be the test's first line, where the Makefile looks for it.
func Slow(t testing.TB) {
	t.Helper()
	if Quick() {
		t.Skip("a slow test: make test-slow runs it")
	}
}

// Soaking reports whether this is make soak, where tests take their long form.
func Soaking() bool { return job() == "soak" }

// Soak leaves a test to make soak NAME=name.
func Soak(t testing.TB, name string) {
	t.Helper()
	if !Soaking() {
		t.Skipf("a long test: make soak NAME=%s runs it", name)
	}
}

// Benchmarking reports whether this is make bench.
func Benchmarking() bool { return job() == "bench" }

// Bench leaves a test to make bench NAME=name.
func Bench(t testing.TB, name string) {
	t.Helper()
	if !Benchmarking() {
		t.Skipf("a benchmark: make bench NAME=%s runs it", name)
	}
}

// Rounds is ROUNDS of make soak and make bench: how often a test repeats its work.
func Rounds(t testing.TB, fallback int) int {
	t.Helper()
	return setting(t, "RINGCORE_TEST_ROUNDS", fallback, strconv.Atoi)
}

// Count is COUNT of make soak and make bench: how many records, nodes or the like a test has.
func Count(t testing.TB, fallback int) int {
	t.Helper()
	return setting(t, "RINGCORE_TEST_COUNT", fallback, strconv.Atoi)
}

// Jobs is JOBS of make soak: how many processes run at a time.
func Jobs(t testing.TB, fallback int) int {
	t.Helper()
	return setting(t, "RINGCORE_TEST_JOBS", fallback, strconv.Atoi)
}

// Length is LENGTH of make bench: how long each measurement takes.
func Length(t testing.TB, fallback time.Duration) time.Duration {
	t.Helper()
	return setting(t, "RINGCORE_TEST_LENGTH", fallback, time.ParseDuration)
}

// Only is ONLY of make soak and make bench: the names of the faults or rows to run. It is nil for all.
func Only() []string {
	list := os.Getenv("RINGCORE_TEST_ONLY")
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// Soft is SOFT of make bench: a missed goal is printed, and does not fail the test.
func Soft() bool { return os.Getenv("RINGCORE_TEST_SOFT") != "" }

// Update reports whether a test should write its reference file instead of comparing it.
func Update() bool { return os.Getenv("RINGCORE_TEST_UPDATE") != "" }

// Programs returns the files that match a pattern among those that a script has built or installed for the test, in
// the directory RINGCORE_TEST_PROGRAMS.
func Programs(pattern string) []string {
	dir := os.Getenv("RINGCORE_TEST_PROGRAMS")
	if dir == "" {
		return nil
	}
	paths, _ := filepath.Glob(filepath.Join(dir, pattern)) // the patterns are constants
	return paths
}

// Program returns one of Programs. It skips the test if that is missing, and names the command that provides it.
func Program(t testing.TB, name, command string) string {
	t.Helper()
	paths := Programs(name)
	if len(paths) == 0 {
		t.Skipf("it needs another program: %s runs it", command)
	}
	return paths[0]
}

func setting[T any](t testing.TB, variable string, fallback T, parse func(string) (T, error)) T {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return fallback
	}
	value, err := parse(text)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return value
}
