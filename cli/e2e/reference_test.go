package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
)

// TestReferenceIsCurrent: docs/ has every command, flag and setting that there is, and no other.
func TestReferenceIsCurrent(t *testing.T) {
	have, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "cli.md"))
	if err != nil {
		t.Fatal(err)
	}
	want := string(commands.ReferencePage(commands.Root(&base.App{})))
	if diff := cmp.Diff(strings.Split(string(have), "\n"), strings.Split(want, "\n")); diff != "" {
		t.Errorf("docs/reference/cli.md is out of date (run make docs):\n%s", diff)
	}
	// Commands that have subcommands have flags of their own too.
	for _, flag := range []string{"`--callers", "`--watch"} {
		if !strings.Contains(want, flag) {
			t.Errorf("the reference lacks %s", flag)
		}
	}
}
