package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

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

// A reader looks upwards for a flag that is only named, and must not find another meaning of that name first.
func TestReferenceDescribesAFlagWhereItsMeaningChanges(t *testing.T) {
	root := commands.Root(&base.App{})
	for name, meaning := range map[string]string{"x1": "parked", "x2": "pending", "x3": "parked", "x4": "parked"} {
		cmd := &cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}}
		cmd.Flags().Bool("which", false, meaning)
		root.AddCommand(cmd)
	}
	got := regexp.MustCompile("--which(`: \\w+)?").FindAllString(string(commands.ReferencePage(root)), -1)
	want := []string{"--which`: parked", "--which`: pending", "--which`: parked", "--which"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the mentions of the flag (-want +got):\n%s", diff)
	}
}
