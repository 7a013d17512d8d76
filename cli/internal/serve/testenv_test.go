package serve

import (
	"errors"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/fastpath"
)

func TestOffFromEnvironment(t *testing.T) {
	for _, c := range []struct {
		test, text string
		want       fastpath.Off
		code       int
	}{
		{"", "", 0, base.ExitOK},
		{"1", "cork,leases", fastpath.Cork | fastpath.Leases, base.ExitOK},
		{"", "cork", 0, base.ExitRefused},
		{"1", "warp", 0, base.ExitUsage},
	} {
		env := map[string]string{base.TestEnv: c.test, TestOffEnv: c.text}
		got, err := testOff(func(name string) string { return env[name] })
		code := base.ExitOK
		if f, ok := errors.AsType[*base.Failure](err); ok {
			code = f.Code
		}
		if got != c.want || code != c.code {
			t.Errorf("%+v: %v, %v", c, got, err)
		}
	}
}
