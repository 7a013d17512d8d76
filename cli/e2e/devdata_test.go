package e2e

import (
	"context"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// startAndStop runs dev until its cluster is ready.
func (d *devRun) startAndStop(t *testing.T, args ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d.start(ctx, args...)
	d.errs.wait(t, "Ctrl-C")
	cancel()
	if code := <-d.code; code != base.ExitOK {
		t.Fatalf("exit code %d: %s", code, d.errs)
	}
}

func TestDevTempDeletesOnlyItsOwnDirectory(t *testing.T) {
	kept := t.TempDir()
	d := newDevRun()
	d.app.Getenv = func(name string) string { return map[string]string{"RINGCORE_DATA_DIR": kept}[name] }
	d.startAndStop(t, "--temp")
	temp := filepath.Dir(d.configs["n1"].Dir)
	if _, err := os.Stat(temp); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is left: %v", temp, err)
	}
	if _, err := os.Stat(kept); err != nil {
		t.Error(err)
	}
	d.errs.wait(t, temp+" is then deleted")
}

func TestDevTempRefusesADataDirectory(t *testing.T) {
	dir := t.TempDir()
	for _, got := range []outcome{
		runProgram(t.Context(), base.Program{}, nil, "dev", "--temp", "--data-dir", dir),
		runProgram(t.Context(), base.Program{}, map[string]string{"RINGCORE_TEMP": "true"}, "dev", "--data-dir", dir),
	} {
		if got.code != base.ExitUsage || !strings.Contains(got.err, "both --temp") {
			t.Errorf("%+v", got)
		}
	}
}

func TestDevLeavesTempToAProgramThatDefinesIt(t *testing.T) {
	var degrees int
	d := newDevRun()
	d.app.Program.Flags = func(flags *flag.FlagSet) { flags.IntVar(&degrees, "temp", 0, "degrees") }
	d.startAndStop(t, "--temp", "21", "--data-dir", t.TempDir())
	if degrees != 21 {
		t.Errorf("the program's flag is %d", degrees)
	}
}

func TestDevSaysThatItContinues(t *testing.T) {
	dir := t.TempDir()
	continues := func() bool {
		d := newDevRun()
		d.startAndStop(t, "--data-dir", dir)
		return strings.Contains(d.errs.String(), "continues from an earlier start")
	}
	if continues() {
		t.Error("a new cluster is said to continue")
	}
	if err := os.MkdirAll(filepath.Join(dir, "n1"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "n1", "node.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !continues() {
		t.Error("an old cluster is not said to continue")
	}
}
