package scaffold

import (
	"bytes"
	"go/format"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func run(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	var out bytes.Buffer
	a := &base.App{Streams: base.Streams{Out: &out, Err: &out}, Getenv: func(string) string { return "" }}
	return a.Execute(t.Context(), a.Root(Commands(a)...), append([]string{"new"}, args...)), out.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestTutorial of cli/e2e builds, tests and runs such a module, in a workspace for the sake of the build cache.
// Here go resolves all imports from the module's own go.mod and go.sum.
func TestModuleNeedsNothingButTheCheckout(t *testing.T) {
	testenv.Long(t)
	root, err := filepath.Abs(filepath.Join("..", "..", ".."))
	must(t, err)
	link := filepath.Join(t.TempDir(), "my checkout")
	must(t, os.Symlink(root, link))
	for _, flags := range [][]string{nil, {"--source", link}, {"--workflow"}} {
		dir := filepath.Join(t.TempDir(), "my src", "shop-2")
		if code, out := run(t, append(flags, dir)...); code != 0 || !strings.Contains(out, "cd '"+dir+"'\n  go test .\n") {
			t.Fatalf("exit code %d:\n%s", code, out)
		}
		list := exec.Command("go", "list", "-mod=readonly", "-deps", "-test", "-f", "{{.Error}}")
		list.Dir, list.Env = dir, append(os.Environ(), "GOWORK=off", "GOPROXY=off")
		if out, err := list.CombinedOutput(); err != nil {
			t.Errorf("go list: %v\n%s", err, out)
		}
		files, _ := filepath.Glob(filepath.Join(dir, "*.go"))
		if len(files) != 3 {
			t.Errorf("new %q has written %q, want a main, a service and a test", flags, files)
		}
		for _, name := range files {
			text, err := os.ReadFile(name)
			must(t, err)
			if formatted, err := format.Source(text); err != nil || !bytes.Equal(text, formatted) {
				t.Errorf("%s is not formatted: %v", name, err)
			}
		}
	}
}

func TestRefusalsWriteNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Mkdir("used", 0o755))
	must(t, os.WriteFile("used/notes", nil, 0o644))
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"used"}, base.ExitRefused, "used is not empty: it has notes"},
		{[]string{"used/notes"}, base.ExitFailed, "cannot use used/notes"},
		{[]string{""}, base.ExitUsage, "name is empty"},
		{[]string{"My Shop"}, base.ExitUsage, "use up to 63 of a-z"},
		{[]string{"7up"}, base.ExitUsage, "with a letter first"},
		{[]string{strings.Repeat("a", 64)}, base.ExitUsage, "use up to 63"},
		{[]string{"kv"}, base.ExitUsage, "reserves that name"},
		{[]string{"shop/v2"}, base.ExitUsage, "reserves that name"},
		{[]string{"shop", "--source", "used"}, base.ExitUsage, "used is no checkout of Ringcore"},
	} {
		if code, out := run(t, c.args...); code != c.code || !strings.Contains(out, c.want) || !strings.Contains(out, "hint: ") {
			t.Errorf("new %q: exit code %d, want %d and %q:\n%s", c.args, code, c.code, c.want, out)
		}
	}
	top, _ := filepath.Glob("*")
	below, _ := filepath.Glob("*/*")
	if len(top) != 1 || len(below) != 1 {
		t.Errorf("there are %v and %v", top, below)
	}
}

func TestFailedWriteRemovesOnlyItsOwnFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.WriteFile("b", []byte("mine"), 0o644))
	err := write(".", map[string][]byte{"a": nil, "b": nil, "c": nil, "d": nil})
	left, _ := filepath.Glob("*")
	if b, _ := os.ReadFile("b"); err == nil || len(left) != 1 || string(b) != "mine" {
		t.Errorf("%v left %v, and %q in b", err, left, b)
	}
}

func TestOnlyADownloadedVersionIsPublished(t *testing.T) {
	downloaded := debug.Module{Path: modulePath, Version: "v1.2.3", Sum: "h1:x"}
	for _, c := range []struct {
		info debug.BuildInfo
		want string
	}{
		{debug.BuildInfo{Main: downloaded}, "v1.2.3"},
		{debug.BuildInfo{Deps: []*debug.Module{{Path: "other", Version: "v9.0.0", Sum: "h1:y"}, &downloaded}}, "v1.2.3"},
		{debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: "v1.2.3"}}, ""},
		{debug.BuildInfo{Deps: []*debug.Module{{Path: modulePath, Version: "v0.0.0", Replace: &debug.Module{Path: "../x"}}}}, ""},
	} {
		if got := publishedVersion(&c.info); got != c.want {
			t.Errorf("%s: %q, want %q", c.info.String(), got, c.want)
		}
	}
}
