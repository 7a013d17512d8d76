package serve

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/cli/base"
	"github.com/ringcore/ringcore/internal/fastpath"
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

// Environment variables of tests, which count with base.TestEnv only: what a node says of its
// version, and capabilities that it claims besides its own.
const (
	TestVersionEnv      = "RINGCORE_TEST_VERSION"      // as 9.9
	TestCapabilitiesEnv = "RINGCORE_TEST_CAPABILITIES" // NAME=NEWEST or NAME=OLDEST-NEWEST, with a ! behind it if lasting; a comma between two
)

// ApplyTestVersion gives cfg the version and the capabilities that a test has set.
func ApplyTestVersion(getenv func(string) string, cfg *ringcore.Config) error {
	version, versionErr := testSetting(getenv, TestVersionEnv, "has the node claim another version")
	claims, claimsErr := testSetting(getenv, TestCapabilitiesEnv, "has the node claim other capabilities")
	if err := cmp.Or(versionErr, claimsErr); err != nil {
		return err
	}
	cfg.Version = cmp.Or(version, cfg.Version)
	for claim := range strings.SplitSeq(claims, ",") {
		if claim == "" {
			continue
		}
		k, err := parseCapability(claim)
		if err != nil {
			return base.Usagef("write NAME=NEWEST or NAME=OLDEST-NEWEST", "environment variable %s: %w", TestCapabilitiesEnv, err)
		}
		cfg.Capabilities = append(slices.Clip(cfg.Capabilities), k)
	}
	return nil
}

func parseCapability(claim string) (k ringcore.Capability, err error) {
	claim, k.Lasting = strings.CutSuffix(claim, "!")
	name, versions, _ := strings.Cut(claim, "=")
	oldest, newest, both := strings.Cut(versions, "-")
	if !both {
		oldest, newest = "0", versions
	}
	var errs [2]error
	k.Name = name
	k.Oldest, errs[0] = strconv.Atoi(oldest)
	k.Newest, errs[1] = strconv.Atoi(newest)
	return k, errors.Join(errs[:]...)
}
