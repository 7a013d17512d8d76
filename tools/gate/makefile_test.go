package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	passingTest = "package p\nimport \"testing\"\nfunc TestPasses(*testing.T) {}\n"
	failingTest = "package p\nimport \"testing\"\nfunc TestFails(t *testing.T) { t.Fail() }\n"
)

// smallCheckout writes a module with the project's Makefile, a passing test and the given files.
func smallCheckout(t *testing.T, name string, files map[string]string) string {
	t.Helper()
	makefile, err := os.ReadFile(filepath.Join("..", "..", "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	tree := fstest.MapFS{
		"Makefile":  {Data: makefile},
		"go.mod":    {Data: []byte("module example.com/small\n")},
		"p_test.go": {Data: []byte(passingTest)},
	}
	for path, text := range files {
		tree[path] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := filepath.Join(t.TempDir(), name)
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestMakeTest(t *testing.T) {
	const passed = "ok  \texample.com/small"
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"a module from ringcore new": {map[string]string{"shop/go.mod": "module shop\n", "shop/p_test.go": failingTest}, passed},
		"a folder that Go ignores":   {map[string]string{"_old/p_test.go": failingTest}, passed},
		"a path with =":              {nil, passed},
		"a failing test":             {map[string]string{"a/p_test.go": failingTest}, "--- FAIL: TestFails"},
		"two packages with one name": {map[string]string{"a/p/p_test.go": passingTest, "b/p/p_test.go": failingTest}, "--- FAIL: TestFails"},
		"a file that does not parse": {map[string]string{"a/p_test.go": "func"}, "expected 'package'"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := smallCheckout(t, name, c.files)
			for range 2 { // the second run uses the kept programs
				out, err := exec.CommandContext(t.Context(), "make", "-C", dir, "test", "TESTFLAGS=").CombinedOutput()
				if (err == nil) != (c.want == passed) || !strings.Contains(string(out), c.want) {
					t.Fatalf("got error %v, want output with %q:\n%s", err, c.want, out)
				}
			}
		})
	}
}

func TestMakeTestRestRunsWhatTheShortSuiteHasLeft(t *testing.T) {
	const twoTests = "package p\nimport \"testing\"\nfunc TestSkipped(*testing.T) {}\nfunc TestSkippedNot(*testing.T) {}\n"
	dir := smallCheckout(t, "small", map[string]string{"short/p_test.go": twoTests, "tools/long/p_test.go": failingTest})
	out, err := exec.CommandContext(t.Context(), "make", "-C", dir, "test-rest", "SKIPPED=TestOther|TestSkipped", "TESTFLAGS=-v").CombinedOutput()
	var ran []string
	for line := range strings.Lines(string(out)) {
		if name, found := strings.CutPrefix(strings.TrimSpace(line), "=== RUN   "); found {
			ran = append(ran, name)
		}
	}
	if err == nil || strings.Join(ran, " ") != "TestFails TestSkipped" {
		t.Fatalf("ran %v with error %v, want TestFails, TestSkipped and an error:\n%s", ran, err, out)
	}
}
