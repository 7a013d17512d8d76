package e2e

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
)

// sourceOf is the source of a package of the checkout, without its tests.
func sourceOf(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "..", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(f, "_test.go") {
			all.Write(b)
		}
	}
	return all.String()
}

// Every Go name that a page puts in backquotes with its package or receiver is declared there.
func TestDocGoNames(t *testing.T) {
	for prefix, dir := range map[string]string{
		"ringcore": ".", "node": ".", "Config": ".", "client": "client", "typed": "typed", "tx": "vnodes", "Tx": "vnodes",
		"kv": "vnodes/kv", "ring": "metadata/ring", "wire": "dataplane/wire", "Call": "dataplane/wire", "State": "metadata",
	} {
		source := sourceOf(t, dir)
		if prefix == "Config" {
			source += sourceOf(t, "client") + sourceOf(t, "vnodes/host")
		}
		for page, text := range docPages(t) {
			source := source
			if prefix == "node" && !isUsersPage(page) { // elsewhere it is a variable of type *ringcore.Node
				source += sourceOf(t, "internal/node")
			}
			for _, m := range regexp.MustCompile("`\\*?"+prefix+`\.([A-Z]\w*)`).FindAllStringSubmatch(text, -1) {
				if !regexp.MustCompile(`(?m)^(\t|type |var |const |func (\(.*?\) )?)` + m[1] + `\b`).MatchString(source) {
					t.Errorf("%s names %s.%s, which does not exist", page, prefix, m[1])
				}
			}
		}
	}
}

// A program that embeds a node can follow the steps of an upgrade.
func TestDocUpgradeFlags(t *testing.T) {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	new(ringcore.Config).Flags(fs)
	_, steps, _ := strings.Cut(docPages(t)[filepath.Join("docs", "operate", "upgrade.md")], "## Upgrade Ringcore\n\n")
	steps, _, _ = strings.Cut(steps, "\n\n")
	flags := regexp.MustCompile("`--([a-z-]+)").FindAllStringSubmatch(steps, -1)
	if len(flags) == 0 {
		t.Error("the steps of an upgrade name no flag")
	}
	for _, m := range flags {
		if fs.Lookup(m[1]) == nil {
			t.Errorf("upgrade.md advises --%s, which Config.Flags lacks", m[1])
		}
	}
}
