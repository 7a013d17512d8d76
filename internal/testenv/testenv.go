// Package testenv decides which tests run in which build.
package testenv

import (
	"os"
	"testing"
)

// SlowUnderRace leaves a test out of make race, unless LONG=1. It is for tests that take minutes
// there, and whose code shorter tests run under the race detector too. make test always runs it.
func SlowUnderRace(t *testing.T) {
	t.Helper()
	if raceDetector && os.Getenv("RINGCORE_TEST_LONG") == "" {
		t.Skip("slow under the race detector: make race LONG=1 runs it")
	}
}
