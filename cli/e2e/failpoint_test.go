package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestFailpointEnvironment(t *testing.T) {
	if cfg, got := startWith(t, nil, "--data-dir", "d"); got.code != base.ExitOK || cfg.Failpoint != nil {
		t.Errorf("without a test: %+v", got)
	}
	for _, c := range []struct {
		opt, text string
		code      int
		says      string
	}{
		{"", "source-begun=kill", base.ExitRefused, "hint: unset it"},
		{"1", "source-begun", base.ExitUsage, "no such failpoint"},
		{"1", "nowhere=kill", base.ExitUsage, "there are [source-begun"},
		{"1", "source-begun=explode", base.ExitUsage, "the action is"},
		{"1", "source-begun=error@0", base.ExitUsage, "which pass"},
		{"1", "source-begun=sleep:long", base.ExitUsage, "invalid duration"},
	} {
		env := map[string]string{base.TestEnv: c.opt, serve.FailpointEnv: c.text}
		if _, got := startWith(t, env, "--data-dir", "d"); got.code != c.code || !strings.Contains(got.err, c.says) {
			t.Errorf("%q %q: %+v", c.opt, c.text, got)
		}
	}
	cfg, _ := startWith(t, map[string]string{base.TestEnv: "1", serve.FailpointEnv: "target-stored=error@2,target-end=error@every"}, "--data-dir", "d")
	var got []bool
	for _, p := range []wire.Failpoint{wire.TargetStored, wire.TargetStored, wire.TargetStored, wire.TargetEnd, wire.TargetEnd, wire.TargetReady} {
		got = append(got, errors.Is(cfg.Failpoint(p), serve.ErrFailpoint))
	}
	if want := []bool{false, true, false, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("errors %v, want %v", got, want)
	}
}

func TestFailpointFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "points")
	cfg, _ := startWith(t, map[string]string{base.TestEnv: "1", serve.FailpointEnv: "file:" + file}, "--data-dir", "d")
	if err := cfg.Failpoint(wire.TargetEnd); err != nil {
		t.Error(err)
	}
	for range 2 { // a new text counts anew
		if err := os.WriteFile(file, []byte("target-end=error\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := cfg.Failpoint(wire.TargetEnd); !errors.Is(err, serve.ErrFailpoint) {
			t.Error("no error")
		}
		if err := cfg.Failpoint(wire.TargetEnd); err != nil {
			t.Error(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := cfg.Failpoint(wire.TargetEnd); err != nil {
			t.Error(err)
		}
	}
	if sprung, err := os.ReadFile(file + ".sprung"); string(sprung) != "target-end\ntarget-end\n" {
		t.Errorf("sprung: %q, %v", sprung, err)
	}
}
