package storage

import (
	"flag"
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the tests copy whole files, and keep little
	goleak.VerifyTestMain(m)
}

// soak is true under make soak NAME=crash, which runs the long form of each test that has one.
var soak = testenv.Soaking()

// rounds returns the length of a random test.
func rounds(short, long int) int {
	if soak {
		return long
	}
	return short
}

// fewChecks makes rapid run a fifth of its checks in a test that is not parallel, except in a soak.
func fewChecks(t *testing.T) {
	t.Helper()
	checks := flag.Lookup("rapid.checks")
	if soak || checks.Value.String() != checks.DefValue {
		return
	}
	if err := checks.Value.Set("20"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = checks.Value.Set(checks.DefValue) })
}
