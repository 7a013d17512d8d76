package serve

import (
	"github.com/ringcore/ringcore/internal/cli/base"
	"github.com/ringcore/ringcore/internal/fastpath"
)

// TestOffEnv turns fast paths off, for benchmarks; see [fastpath.Parse].
const TestOffEnv = "RINGCORE_TEST_OFF"

// testOff returns the fast paths that a test has turned off.
func testOff(getenv func(string) string) (fastpath.Off, error) {
	text, err := testSetting(getenv, TestOffEnv, "makes the node slow")
	if err != nil {
		return 0, err
	}
	off, err := fastpath.Parse(text)
	if err != nil {
		return 0, base.Usagef("write for example cork,leases", "environment variable %s: %w", TestOffEnv, err)
	}
	return off, nil
}
