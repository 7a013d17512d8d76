package serve

import (
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/cli/base"
)

// TestClockEnv shifts the wall clock: SHIFT or SHIFT@AFTER, as 1h or -1h@20s.
const TestClockEnv = "RINGCORE_TEST_CLOCK"

// testClock is the wall clock that a test asks for: wrong by SHIFT once the process
// has run for AFTER. It is nil, which stands for the right one, without such a test.
func testClock(getenv func(string) string, started time.Time) (func() time.Time, error) {
	text, err := testSetting(getenv, TestClockEnv, "gives the node a wrong clock")
	if text == "" {
		return nil, err
	}
	shiftText, afterText, late := strings.Cut(text, "@")
	shift, err := time.ParseDuration(shiftText)
	var after time.Duration
	if err == nil && late {
		after, err = time.ParseDuration(afterText)
	}
	if err != nil {
		return nil, base.Usagef("write for example -1h or 1h@20s", "environment variable %s: %w", TestClockEnv, err)
	}
	return func() time.Time {
		now := time.Now()
		if now.Sub(started) < after {
			return now
		}
		return now.Add(shift)
	}, nil
}
