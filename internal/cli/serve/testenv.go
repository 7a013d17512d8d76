package serve

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/cli/base"
)

// applyTestSettings lets the environment of a test change the clock and the version, and set failpoints.
func applyTestSettings(getenv func(string) string, cfg *ringcore.Config) error {
	now, err := testClock(getenv, time.Now())
	if err != nil {
		return err
	}
	if now != nil {
		cfg.Now = now
	}
	failpoint, err := failpoints(getenv)
	if err != nil {
		return err
	}
	if failpoint != nil {
		cfg.Failpoint = failpoint
	}
	return ApplyTestVersion(getenv, cfg)
}

// testSetting returns an environment variable of tests, and refuses it outside a test. effect says what it does.
func testSetting(getenv func(string) string, name, effect string) (string, error) {
	text := getenv(name)
	if text != "" && getenv(base.TestEnv) != "1" {
		return "", base.Failf(base.ExitRefused, "unset it; for a test, set "+base.TestEnv+"=1 too", "%s is set, which %s", name, effect)
	}
	return text, nil
}
