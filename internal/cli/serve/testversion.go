package serve

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/cli/base"
)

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
